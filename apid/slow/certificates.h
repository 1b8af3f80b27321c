/*
 * Remembers which clients have connected with which CA's certificates since the node started, for
 * `metastorectl clients`.
 *
 * Each apid writes one table in shared memory. Another apid reads it without any ordering, and
 * skips a row whose checksum shows that it was being written.
 */
#ifndef METASTORE_APID_SLOW_CERTIFICATES_H
#define METASTORE_APID_SLOW_CERTIFICATES_H

#include <netinet/in.h>
#include <openssl/ssl.h>

#include "common/v3/arena.h"
#include "common/v3/messages.h"

/* A full table forgets the client that has been away for the longest time, or else the new one. */
#define CERTIFICATE_ROWS_MAX 4096

/* The fields are private. A zeroed table is empty. */
struct certificate_table {
    uint64_t count;
    bool is_incomplete;
    uint64_t checksums[CERTIFICATE_ROWS_MAX]; /* Of each row's `who`. */
    struct certificate_row {
        struct certificate_holder {
            uint8_t ca_sha256[SHA256_DIGEST_LENGTH];
            char ca[72]; /* Longer names are truncated. */
            char name[72];
            char host[INET6_ADDRSTRLEN + 2];
        } who;
        uint64_t connections;
        uint64_t last_seen_s;
    } rows[CERTIFICATE_ROWS_MAX];
};

/* Ends the connections of the apid that had the table before. */
void certificates_take_over(struct certificate_table *table);

/*
 * Records a connection whose certificate has been verified. Returns the argument for
 * certificates_disconnect(), or NULL if there is no space.
 */
void *certificates_connect(struct certificate_table *table, const SSL *session,
                           const struct sockaddr *address);

/* Records the end of a connection. */
void certificates_disconnect(void *row);

/* Appends a table's rows to *out, in memory of `arena`. Returns MS_ENOMEM. */
int certificates_report(const struct certificate_table *table, struct v3_arena *arena,
                        struct v3_clients_response *out);

#endif
