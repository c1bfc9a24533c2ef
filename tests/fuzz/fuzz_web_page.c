// libs: alx_ufs
/* Fuzz the parser of directory listing pages, which come from an untrusted server. Any input must
 * yield zero or more valid names. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/ufs/ufs_web_page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static bool check_name(void *context, const char *name, bool is_directory)
{
    (void)context;
    (void)is_directory;
    ALX_ASSERT(name[0] != '\0' && strchr(name, '/') == NULL);
    ALX_ASSERT(strcmp(name, ".") != 0 && strcmp(name, "..") != 0);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const char *const titles[] = {""}, *const parents[] = {"up"};
    const struct web_page_marks marks = {titles, 1, parents, 1};
    char *html = malloc(bytes + 1);

    if (html != NULL) {
        memcpy(html, data, bytes);
        html[bytes] = '\0';
        (void)web_page_read(html, "/a/", &marks, check_name, NULL);
    }
    free(html);
    return 0;
}
