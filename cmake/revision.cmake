# Usage: cmake -DSOURCE=DIR -DOUT=FILE -P revision.cmake
# Generate a header that defines the current commit, or "" outside a git checkout.
cmake_policy(SET CMP0053 NEW) # scripts do not inherit the project's policies
# Pass --git-dir, because a source archive may have been unpacked inside another repository.
execute_process(COMMAND git --git-dir=${SOURCE}/.git rev-parse --verify HEAD OUTPUT_VARIABLE revision
    OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
# The file is rewritten only if its content changes.
file(CONFIGURE OUTPUT ${OUT} CONTENT "#define ALLUXD_REVISION \"@revision@\"\n")
