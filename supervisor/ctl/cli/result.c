#include "supervisor/ctl/cli/result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/exit_codes.h"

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
    /* json_dumpf() also fails if `value` is NULL, so no separate check is needed. */
    return json_dumpf(value, stdout, JSON_COMPACT) == 0 ? printf("\n") : -1;
}
