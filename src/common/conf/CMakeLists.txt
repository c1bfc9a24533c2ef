# Generate keys.h and table.c in the build tree from properties.tsv and no_effect.tsv. Sources
# include the header as "common/conf/keys.h".
find_package(Python3 COMPONENTS Interpreter REQUIRED)
set(generated ${PROJECT_BINARY_DIR}/generated/common/conf)
file(MAKE_DIRECTORY ${generated})
add_custom_command(
    OUTPUT ${generated}/keys.h ${generated}/table.c
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/gen_table.py
        ${CMAKE_CURRENT_SOURCE_DIR}/properties.tsv ${CMAKE_CURRENT_SOURCE_DIR}/no_effect.tsv
        ${generated}/keys.h ${generated}/table.c
    DEPENDS gen_table.py properties.tsv no_effect.tsv
    VERBATIM)

alx_library(alx_conf alx_base)
target_sources(alx_conf PRIVATE ${generated}/keys.h ${generated}/table.c)
target_include_directories(alx_conf PUBLIC ${PROJECT_BINARY_DIR}/generated)
