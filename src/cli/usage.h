/* Syntax of a command's usage string, which is both displayed and parsed:
 *
 *     ls [-d|-R] [--sort=size|name] [--timeout <ms>] <path> ...
 *     doctor [configuration|storage]
 *
 * An option starts with a dash and is directly followed by its value, if any. <...> is an argument:
 * <path> is an Alluxio path, and <local ...> a local one. Other words are literal. */
#ifndef ALX_CLI_USAGE_H
#define ALX_CLI_USAGE_H

#include <stdbool.h>
#include <stddef.h>

struct usage_word {
    enum {
        USAGE_WORD,
        USAGE_OPTION,
        USAGE_VALUE,
        USAGE_ARGUMENT
    } kind; /* USAGE_VALUE belongs to the preceding option */
    const char *text;
    size_t bytes;
};

/* Advance *word to the next word, or return false at the end. Start with {.text = usage}; the first
 * word is the command's name. */
bool usage_next(struct usage_word *word);

#endif
