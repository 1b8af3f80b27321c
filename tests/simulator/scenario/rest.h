/*
 * Single requests to the REST API or the JSON API of one host.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_REST_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_REST_H

#include <netinet/in.h>
#include <stdint.h>

#define REST_WRITE_KEY "/sectors"

/* The calls of rest_send_write() so far. */
extern struct rest_writes {
    uint64_t sent;
    uint64_t acknowledged;
} rest_writes;

/* Returns the address of a host's client port. */
struct sockaddr_in rest_address(int host);

/* Begins a user's watch of a prefix. Returns NULL if the node starts none. */
struct rest_watch *rest_open_watch(int host, const char *user, const char *prefix);

/* Waits for a while, and returns true if the watch delivers an event. Frees the watch. */
bool rest_finish_watch(struct rest_watch *watch);

/* Returns the status of a GET, or 0 if there is no response. */
int rest_get(int host, const char *path);

/* Returns the value of a metric without labels. Fails the run if the host does not report it. */
uint64_t rest_metric(int host, const char *name);

/* Returns the revision after which a new watch begins, or -1 if the node starts none. */
int64_t rest_begin_watch(int host, bool is_anonymous);

/* Sends a POST without credentials, and returns true if `text` appears in the response. */
bool rest_post_anonymously(int host, const char *path, const char *body, const char *text);

/* Sends a write of several sectors to a host in the background. */
void rest_send_write(int host);

#endif
