#include "supervisor/admin/response.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/base/json.h"

static char *join(const char *start, const char *text, const char *notices)
{
    char *response = NULL;

    if (asprintf(&response, "%s%s%s%s\n\n", start, text, notices[0] != '\0' ? "; " : "", notices) <
        0) {
        return NULL;
    }
    ms_ascii_sanitize(response);
    memset(response + strlen(response) - 2, '\n', 2); /* Restore the two final newlines. */
    return response;
}

char *admin_response_text(const char *text, const char *notices)
{
    return join("", text, notices);
}

char *admin_response_error(const char *text, const char *notices)
{
    return join("error: ", text, notices);
}

char *admin_response_snapshot(const struct ms_control_snapshot_taken *taken, bool json,
                              const char *key_file)
{
    char encoded[MS_BASE64_ENCODED_BYTES(PATH_MAX) + 1] = "";
    char key_field[sizeof(encoded) + 32] = "";
    char text[sizeof(key_field) + 160];

    if (taken->first_index != 0) {
        (void)snprintf(text, sizeof(text), "{\"first_index\":%" PRIu64 ",\"bytes\":%" PRIu64 "}",
                       taken->first_index, taken->size_bytes);
        return admin_response_text(text, "");
    }
    if (json && key_file[0] != '\0') {
        (void)ms_base64_encode((const uint8_t *)key_file, strlen(key_file), encoded);
        (void)snprintf(key_field, sizeof(key_field), ",\"key_file_base64\":\"%s\"", encoded);
    }
    (void)snprintf(text, sizeof(text),
                   json ? "{\"index\":%" PRIu64 ",\"term\":%" PRIu64 ",\"revision\":%" PRIu64
                          ",\"bytes\":%" PRIu64 "%s}"
                        : "index %" PRIu64 ", term %" PRIu64 ", revision %" PRIu64 ", %" PRIu64
                          " bytes%s",
                   taken->index, taken->term, taken->revision, taken->size_bytes, key_field);
    return admin_response_text(text, "");
}

json_t *admin_response_number(uint64_t number)
{
    return number <= MS_JSON_EXACT_MAX ? json_integer((json_int_t)number)
                                       : json_sprintf("%" PRIu64, number);
}
