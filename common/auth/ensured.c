#include "common/auth/ensured.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/decimal.h"

#define PREFIX "auth-ensure/"
#define DIGITS 20

struct ms_bytes ms_ensured_key(struct ms_ensured record, char dst[static MS_ENSURED_KEY_BYTES])
{
    (void)snprintf(dst, MS_ENSURED_KEY_BYTES, PREFIX "%0*" PRIu64 "%0*" PRIu64, DIGITS,
                   record.cluster_id, DIGITS, record.digest);
    return ms_bytes_of_text(dst);
}

struct ms_ensured ms_ensured_find(const struct ms_auth *auth)
{
    const struct ms_auth_rows rows = ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, MS_AUTH_ROOT);

    for (size_t i = 0; i < rows.count; i++) {
        struct ms_bytes key = rows.items[i]->value.argument;
        struct ms_ensured record;

        if (ms_bytes_skip(&key, PREFIX) && key.len_bytes == (size_t)2 * DIGITS &&
            ms_decimal_parse(ms_bytes_chars(key), DIGITS, &record.cluster_id) &&
            ms_decimal_parse(ms_bytes_chars(key) + DIGITS, DIGITS, &record.digest)) {
            return record;
        }
    }
    return (struct ms_ensured){0};
}
