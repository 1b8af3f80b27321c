#include "tests/support/users.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/base64.h"
#include "common/base/clock.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"

enum {
    NOTATION_BYTES = 1400,
    POLL_US = 5000
};

struct users_json users_json(const char *notation)
{
    struct users_json json = {""};
    char *out = json.text;

    check_that(strlen(notation) < NOTATION_BYTES, "the request is too long: %s", notation);
    for (const char *at = notation; *at != '\0'; at++) {
        uint8_t bytes[NOTATION_BYTES];
        size_t len_bytes = 0;

        if (*at != '<') {
            *out++ = (char)(*at == '\'' ? '"' : *at);
            continue;
        }
        check_that(strchr(at, '>') != NULL, "an angle bracket is not closed: %s", notation);
        while (*++at != '>') {
            bytes[len_bytes++] = *at == '~' ? 0 : (uint8_t)*at;
        }
        *out++ = '"';
        out += ms_base64_encode(bytes, len_bytes, out);
        *out++ = '"';
    }
    return json;
}

struct user_header users_basic(const char *name, const char *password)
{
    struct user_header user = {USERS_HEADER_START "Basic "};
    char pair[128];

    files_path(pair, sizeof(pair), "%s:%s", name, password);
    (void)ms_base64_encode((const uint8_t *)pair, strlen(pair), user.line + strlen(user.line));
    return user;
}

int users_call(struct http_client *client, const struct user_header *user, const char *path,
               const char *notation, struct http_response *response)
{
    const struct users_json json = users_json(notation);
    char target[128];

    files_path(target, sizeof(target), "/v3/%s", path);
    return http_send(client,
                     &(struct http_request){.method = "POST",
                                            .path = target,
                                            .body = json.text,
                                            .body_bytes = strlen(json.text),
                                            .headers = {user != NULL ? user->line : NULL}},
                     response);
}

struct user_header users_login(struct http_client *client, const char *name)
{
    struct http_response response = {0};
    struct user_header user;
    char request[NOTATION_BYTES];
    const char *token;
    json_t *json;

    files_path(request, sizeof(request), "{'name':'%s','password':'" USERS_PASSWORD "'}", name);
    (void)users_call(client, NULL, "auth/authenticate", request, &response);
    json = json_loads(response.body, 0, NULL);
    token = json_string_value(json_object_get(json, "token"));
    check_that(token != NULL, "%s cannot log in: %s%s", name, response.body, response.error);
    files_path(user.line, sizeof(user.line), USERS_HEADER_START "%s", token);
    json_decref(json);
    http_response_fini(&response);
    return user;
}

void users_as_root(struct http_client *client, const char *path, const char *format, ...)
{
    const struct user_header root = users_basic("root", USERS_PASSWORD);
    struct http_response response = {0};
    char request[NOTATION_BYTES];
    va_list arguments;
    int status;

    va_start(arguments, format);
    (void)vsnprintf(request, sizeof(request), format, arguments);
    va_end(arguments);
    status = users_call(client, &root, path, request, &response);
    check_that(status == 200, "%s %s: %d %s%s", path, request, status, response.body,
               response.error);
    http_response_fini(&response);
}

void users_enable(const struct node *node, struct http_client *client)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);

    while (admin_status_number(node, "cluster_version") < 2) {
        check_that(ms_clock_now().ns < end.ns, "the cluster version was not raised");
        (void)usleep(POLL_US);
    }
    users_add(client, "root", NULL, NULL);
    users_as_root(client, "auth/enable", "{}");
}

void users_add(struct http_client *client, const char *name, const char *access, const char *prefix)
{
    users_as_root(client, "auth/user/add", "{'name':'%s','hashedPassword':<" USERS_HASH ">}", name);
    users_as_root(client, "auth/role/add", "{'name':'%s'}", name);
    users_as_root(client, "auth/user/grant", "{'user':'%s','role':'%s'}", name, name);
    if (access != NULL) {
        const int last = (int)strlen(prefix) - 1;

        users_as_root(client, "auth/role/grant",
                      "{'name':'%s','perm':{'permType':'%s','key':<%s>,'range_end':<%.*s%c>}}",
                      name, access, prefix, last, prefix, prefix[last] + 1);
    }
}
