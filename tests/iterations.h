/* Iteration counts. The release build runs all iterations. A sanitizer makes each one many times
 * slower, and finds its errors in the first ones. The default run of scripts/test.sh sets
 * ALLUXD_QUICK to run fewer still, so these are not constant expressions. */
#ifndef ALX_TESTS_ITERATIONS_H
#define ALX_TESTS_ITERATIONS_H

#include <stdlib.h>

#if defined(__SANITIZE_THREAD__)
#define ITERATIONS_DIVISOR 20u
#elif defined(__SANITIZE_ADDRESS__)
#define ITERATIONS_DIVISOR (getenv("ALLUXD_QUICK") != NULL ? 20u : 4u)
#else
#define ITERATIONS_DIVISOR (getenv("ALLUXD_QUICK") != NULL ? 4u : 1u)
#endif
#define ITERATIONS(times) (((times) + ITERATIONS_DIVISOR - 1) / ITERATIONS_DIVISOR)

#endif
