/*
 * A client for S3-compatible object storage. Objects are named by URLs of the form s3://BUCKET/KEY.
 *
 * All functions block. They return MS_EINVAL for an invalid URL or setting, MS_ENOMEM, or the
 * errors of s3_http_send(), with a message that names the object.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_H
#define METASTORE_SUPERVISOR_BACKUP_S3_H

#include <stddef.h>

#include "common/base/err.h"
#include "supervisor/backup/monitor.h"

#define S3_UPLOAD_ID_BYTES 1024

struct s3;

/* Returns true if `path` starts with s3://. */
bool s3_is_url(const char *path);

/* Creates a client, without contacting the server. `monitor` is borrowed. */
int s3_create(const struct backup_monitor *monitor, struct s3 **out, struct ms_err *err);

/* Frees the client. Accepts NULL. */
void s3_destroy(struct s3 *s3);

/*
 * Receives the last component of an object's key. is_archived is true for the storage classes
 * GLACIER and DEEP_ARCHIVE, whose objects are not readable on demand. An error ends the listing.
 */
typedef int s3_visitor(void *ctx, const char *name, uint64_t size_bytes, bool is_archived,
                       struct ms_err *err);

/* Lists the objects whose URLs start with `prefix` and have no further slash. */
int s3_list(struct s3 *s3, const char *prefix, s3_visitor *visit, void *ctx, struct ms_err *err);

/* Returns MS_OK if the object exists, and MS_ENOENT if it does not. */
int s3_find(struct s3 *s3, const char *url, struct ms_err *err);

/* Returns true if a request has timed out, and the last one got no response. */
bool s3_is_unresponsive(const struct s3 *s3);

/* Copies an object to the start of the file `fd`. A failure repeats only the current part. */
int s3_download(struct s3 *s3, const char *url, int fd, struct ms_err *err);

/* Deletes an object. It is not an error if it does not exist. */
int s3_delete(struct s3 *s3, const char *url, struct ms_err *err);

/*
 * Writes a new object, which appears only when it is complete. The server verifies the SHA-256 and
 * the MD5 of each part. Only is_created is public.
 */
struct s3_upload {
    struct s3 *s3;
    const char *url;
    uint64_t sent_bytes;
    uint64_t total_bytes;
    uint8_t *part;
    size_t used_bytes;
    size_t part_bytes;
    bool is_created; /* True once the server has accepted the object, even if it is not intact. */
    char *manifest;  /* The list of the parts, which completes a multipart upload. */
    char writer[33]; /* Random metadata, which tells this upload's object from any other. */
    char id[3 * S3_UPLOAD_ID_BYTES]; /* Percent-encoded; "" unless a multipart upload is open. */
};

/*
 * Prepares an upload of total_bytes. `url` is borrowed, and is not read before several MiB have
 * been written or the upload is finished. Call s3_upload_fini() even after an error.
 */
int s3_upload_init(struct s3_upload *upload, struct s3 *s3, const char *url, uint64_t total_bytes,
                   struct ms_err *err);

/* Appends bytes to the object. */
int s3_upload_write(struct s3_upload *upload, const uint8_t *data, size_t len_bytes,
                    struct ms_err *err);

/* Creates the object and checks its size. Returns MS_EEXIST if another object has its name. */
int s3_upload_finish(struct s3_upload *upload, struct ms_err *err);

/* Tries to delete the parts of an unfinished upload, and frees the memory. Accepts a zeroed struct.
 */
void s3_upload_fini(struct s3_upload *upload);

#endif
