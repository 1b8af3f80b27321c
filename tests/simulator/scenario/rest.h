/*
 * Single requests to the REST API or the JSON API of one host.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_REST_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_REST_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns the address of a host's client port. */
struct sockaddr_in rest_address(int host);

/* Returns the status of a GET, or 0 if there is no response. */
int rest_get(int host, const char *path);

/* Returns the revision after which a new watch begins, or -1 if the node starts none. */
int64_t rest_begin_watch(int host, bool is_anonymous);

/* Sends a POST without credentials, and returns true if `text` appears in the response. */
bool rest_post_anonymously(int host, const char *path, const char *body, const char *text);

/* Sends a write of several sectors to a host in the background. */
void rest_send_write(int host);

#endif
