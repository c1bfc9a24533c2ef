# cmake -DSOURCE=DIR -DOUT=FILE -P revision.cmake: a header with the commit that is built; "" where there is no git.
cmake_policy(SET CMP0053 NEW) # a script has none of the project's policies
# --git-dir: an archive may have been unpacked inside another repository.
execute_process(COMMAND git --git-dir=${SOURCE}/.git rev-parse --verify HEAD OUTPUT_VARIABLE revision
    OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
file(CONFIGURE OUTPUT ${OUT} CONTENT "#define ALLUXD_REVISION \"@revision@\"\n") # written only when it changes
