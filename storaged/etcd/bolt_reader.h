/*
 * Reads the buckets of a bbolt file (bolt_format.h) in key order.
 *
 * The file is not trusted: every page number, position and length is validated, and no page is read
 * twice in one scan. The reader keeps only the pages on the path to the current key in memory, and
 * one bit for each page of the file. Error messages do not include the name of the file.
 */
#ifndef METASTORE_STORAGED_ETCD_BOLT_READER_H
#define METASTORE_STORAGED_ETCD_BOLT_READER_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/v3/proto.h"

/* Maximum size of a key plus its value. etcd limits a request to 1.5 MiB by default. */
#define BOLT_READER_ITEM_BYTES_MAX ((size_t)128 << 20)

struct bolt_reader {
    int fd; /* borrowed */
    uint32_t page_bytes;
    uint64_t pages; /* number of pages in the database */
    uint64_t root;  /* page number of the root bucket */
};

/* Receives one item of a bucket. The bytes are valid only during the call. */
typedef int bolt_visitor(void *ctx, struct ms_bytes key, struct ms_bytes value, struct ms_err *err);

/* Returns true if a meta page of the file has bbolt's magic number. */
bool bolt_reader_recognizes(int fd);

/*
 * Reads the meta pages of the database in the first size_bytes bytes of fd. The reader needs no
 * cleanup. Returns MS_ECORRUPT if the database is truncated or a meta page is invalid, MS_EVERSION
 * for an unknown version of the format, or MS_EIO.
 */
int bolt_reader_init(struct bolt_reader *reader, int fd, uint64_t size_bytes, struct ms_err *err);

/*
 * Calls visit for each item of a bucket, in key order. A bucket that does not exist is corruption
 * if is_required is true, and is otherwise treated as empty. Returns MS_ECORRUPT, MS_EIO, MS_ENOMEM
 * or the visitor's error.
 */
int bolt_reader_scan(const struct bolt_reader *reader, const char *bucket, bool is_required,
                     bolt_visitor *visit, void *ctx, struct ms_err *err);

#endif
