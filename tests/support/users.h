/*
 * Test helpers that create users and roles through the JSON API, and build credentials.
 */
#ifndef METASTORE_TESTS_SUPPORT_USERS_H
#define METASTORE_TESTS_SUPPORT_USERS_H

#include "tests/support/http.h"
#include "tests/support/node.h"

/* The password of all users that these helpers add, and a bcrypt hash that is quick to verify. */
#define USERS_PASSWORD "secret"
#define USERS_HASH     "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"

/* The text that precedes the credentials in struct user_header. */
#define USERS_HEADER_START "Authorization: "

/* An Authorization header, without a line ending. */
struct user_header {
    char line[HTTP_HEADER_BYTES];
};

/* A JSON document. */
struct users_json {
    char text[2048];
};

/*
 * Converts a notation that is easy to write in C into JSON. A single quote becomes a double quote.
 * Text between angle brackets becomes a base64 string, in which a tilde stands for a zero byte.
 */
struct users_json users_json(const char *notation);

/* Returns the header for HTTP Basic authentication. */
struct user_header users_basic(const char *name, const char *password);

/* Logs in with USERS_PASSWORD, and returns a header with the token. Fails the test on error. */
struct user_header users_login(struct http_client *client, const char *name);

/*
 * Posts a request in the notation of users_json() to "/v3/" followed by `path`, and returns the
 * HTTP status. `user` is NULL for an anonymous request.
 */
int users_call(struct http_client *client, const struct user_header *user, const char *path,
               const char *notation, struct http_response *response);

/* Like users_call(), but as root and with a printf format. Fails the test on error. */
void users_as_root(struct http_client *client, const char *path, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Waits until the cluster version allows users. Then adds root and enables authentication. */
void users_enable(const struct node *node, struct http_client *client);

/*
 * Adds a user who has one role with the same name. Unless `access` is NULL, the role gets that
 * access ("READ", "WRITE" or "READWRITE") to the keys that start with `prefix`.
 */
void users_add(struct http_client *client, const char *name, const char *access,
               const char *prefix);

#endif
