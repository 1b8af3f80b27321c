#include "supervisor/ctl/cli/result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/exit_codes.h"
#include "common/base/json.h"
#include "common/base/utf8.h"

int ctl_failure(const struct ms_err *err)
{
    (void)fprintf(stderr, "error: %s\n", err->text);
    return MS_EXIT_CANNOT_RUN;
}

json_t *ctl_json_name(const char *name)
{
    json_t *string = json_string(name);
    char *ascii;

    if (string != NULL) {
        return string;
    }
    ascii = strdup(name);
    for (char *at = ascii; at != NULL && *at != '\0'; at++) {
        if ((unsigned char)*at > 0x7f) {
            *at = '?';
        }
    }
    string = json_string(ascii);
    free(ascii);
    return string;
}

int ctl_json_print(const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT); /* This also fails if `value` is NULL. */
    const size_t len_bytes = text != NULL ? strlen(text) : 0;
    size_t printed_bytes = 0;

    if (text == NULL) {
        return -1;
    }
    /* jansson escapes only what JSON requires. The other characters occur only in strings. */
    for (size_t at = 0, step; at < len_bytes; at += step) {
        const uint8_t *next = (const uint8_t *)text + at;
        char escape[MS_JSON_ESCAPED_BYTES(1)];

        step = ms_ascii_is_printable(*next) ? 1 : ms_utf8_printable(next, len_bytes - at);
        if (step == 0) {
            step = MAX(ms_utf8_sequence(next, len_bytes - at), 1);
            const size_t escape_bytes = ms_json_escape(next, step, MS_JSON_TERMINAL, escape);

            (void)fwrite(text + printed_bytes, 1, at - printed_bytes, stdout);
            (void)fwrite(escape, 1, escape_bytes, stdout);
            printed_bytes = at + step;
        }
    }
    (void)puts(text + printed_bytes);
    free(text);
    return ferror(stdout) ? -1 : 0;
}
