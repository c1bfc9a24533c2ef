/* Iteration counts. A sanitizer makes each iteration many times slower, and finds its errors in the
 * first ones. ThreadSanitizer needs the fewest. The release build runs all of them. */
#ifndef ALX_TESTS_ITERATIONS_H
#define ALX_TESTS_ITERATIONS_H

#if defined(__SANITIZE_THREAD__)
#define ITERATIONS_DIVISOR 20u
#elif defined(__SANITIZE_ADDRESS__)
#define ITERATIONS_DIVISOR 4u
#else
#define ITERATIONS_DIVISOR 1u
#endif
#define ITERATIONS(times) (((times) + ITERATIONS_DIVISOR - 1) / ITERATIONS_DIVISOR)

#endif
