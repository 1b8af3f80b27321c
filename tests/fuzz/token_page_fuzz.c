/*
 * Fuzzes the records of the token page, which come from peers and from a file. Whatever a page has
 * accepted must export as valid records that add nothing to it.
 */
#include <stdlib.h>
#include <string.h>

#include "common/status/token_page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct ms_token_page page;
    static uint8_t records[MS_TOKEN_SLOTS * MS_TOKEN_RECORD_BYTES];
    const bool is_valid = ms_token_page_merge(&page, data, size);
    const uint64_t changes = page.changes;
    size_t cursor = 0;
    const size_t len_bytes = ms_token_page_export(&page, 0, &cursor, records, sizeof(records));

    if (len_bytes > (is_valid ? size : 0) || !ms_token_page_merge(&page, records, len_bytes) ||
        page.changes != changes) {
        abort();
    }
    if (changes != 0) {
        memset(&page, 0, sizeof(page));
    }
    return 0;
}
