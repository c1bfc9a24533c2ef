/* ALX_ASSERT checks conditions that only a bug of ours can break. It stays on in release builds:
 * aborting is better than corrupting metadata. Failures that a peer, a disk or a user can cause are
 * errors, not assertions. */
#ifndef ALX_BASE_ASSERT_H
#define ALX_BASE_ASSERT_H

_Noreturn void alx_assert_failed(const char *condition, const char *file, int line);

#define ALX_ASSERT(condition)                                                                      \
    ((condition) ? (void)0 : alx_assert_failed(#condition, __FILE__, __LINE__))

#endif
