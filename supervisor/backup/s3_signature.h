/*
 * AWS Signature Version 4 for S3. libcurl can also sign, but its versions disagree on the result.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_SIGNATURE_H
#define METASTORE_SUPERVISOR_BACKUP_S3_SIGNATURE_H

#include <time.h>

#include "supervisor/backup/s3_http.h"

/* The values of the headers that a signature adds. */
struct s3_signature {
    char host[640];
    char date[sizeof("20130524T000000Z")];
    char body_hash[65];
    char authorization[1024];
};

/*
 * Signs a request, whose last four headers must be unused, and adds headers that point into *out.
 * The request must be in canonical form: lowercase header names, values without extra blanks, and a
 * URL with a path and a sorted query that has a "=" after every name. Returns false if OpenSSL
 * fails.
 */
bool s3_signature_add(struct s3_http_request *request, time_t now, struct s3_signature *out);

#endif
