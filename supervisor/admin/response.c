#include "supervisor/admin/response.h"

#include <stdio.h>

static char *join(const char *start, const char *text, const char *notices)
{
    char *response = NULL;

    if (asprintf(&response, "%s%s%s%s\n\n", start, text, notices[0] != '\0' ? "; " : "", notices) <
        0) {
        return NULL;
    }
    /* Replace unprintable bytes, but leave the two trailing newlines unchanged. */
    for (char *at = response; at[2] != '\0'; at++) {
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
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
