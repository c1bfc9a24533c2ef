/* Tests for the parser of usage strings, on which shell completion depends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "cli/usage.h"

/* Assert that @usage parses to @wanted, which has one "text:kind" per word, e.g. "-R:option". */
static void assert_words(const char *usage, const char *wanted)
{
    static const char *const kinds[] = {
        [USAGE_WORD] = "word",
        [USAGE_OPTION] = "option",
        [USAGE_VALUE] = "value",
        [USAGE_ARGUMENT] = "argument",
    };
    struct usage_word word = {.text = usage};
    char got[1024] = "";

    while (usage_next(&word)) {
        size_t used = strlen(got);

        (void)snprintf(got + used, sizeof(got) - used, "%s%.*s:%s", used > 0 ? " " : "",
                       (int)word.bytes, word.text, kinds[word.kind]);
    }
    assert_string_equal(got, wanted);
}

static void classifies_options_values_and_arguments(void **state)
{
    (void)state;
    assert_words("ls [-d|-R] [--sort=size|name] <path> ...",
                 "ls:word -d:option -R:option --sort:option size:value name:value <path>:argument");
    assert_words("free [-f] <path>", "free:word -f:option <path>:argument");
    assert_words("ufs --mode <no|yes> <ufs uri>",
                 "ufs:word --mode:option <no|yes>:value <ufs uri>:argument");
    assert_words("report [summary|capacity [-live|-workers <hosts>]|ufs] [--json]",
                 "report:word summary:word capacity:word -live:option -workers:option "
                 "<hosts>:value ufs:word --json:option");
    assert_words("x [--async|--wait true|false] [-p|--many <n>]",
                 "x:word --async:option --wait:option true:value false:value -p:option "
                 "--many:option <n>:value");
}

static void parsing_terminates_on_empty_or_malformed_usage(void **state)
{
    (void)state;
    assert_words("", "");
    assert_words("[ | ]", "");
    assert_words("x <path", "x:word <path:argument");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(classifies_options_values_and_arguments),
        cmocka_unit_test(parsing_terminates_on_empty_or_malformed_usage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
