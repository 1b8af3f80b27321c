/*
 * The table of the flags of etcd 3.4 to 3.7. It drives the parsers, the translation to native
 * options, `etcd --help` and the flag reference.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_FLAGS_H
#define METASTORE_SUPERVISOR_ETCD_FLAGS_H

#include <stddef.h>

/* Upper limit for the number of rows in the table. */
#define ETCD_FLAGS_MAX 192

enum etcd_type {
    ETCD_BOOL,     /* needs no value on the command line */
    ETCD_INT,      /* may be negative */
    ETCD_UINT,     /* must not be negative */
    ETCD_DURATION, /* Go's syntax, as in 1m30s; a number in the YAML file means nanoseconds */
    ETCD_STRING,
    ETCD_LIST,   /* comma-separated; the YAML file may also use a sequence */
    ETCD_LEGACY, /* a flag of etcd 0.4, which may have any value or none */
};

enum etcd_treatment {
    ETCD_COPY,     /* becomes the native option `target`, with the same value */
    ETCD_LIMIT,    /* like ETCD_COPY, but the value is clamped to the option's range */
    ETCD_DERIVED,  /* translate.c computes the native option `target`, if any, from the value */
    ETCD_ALIAS,    /* another name of the etcd flag `target` */
    ETCD_BUILTIN,  /* asks for something that metastore always does */
    ETCD_IGNORED,  /* has no effect; any value other than `usual` causes a warning */
    ETCD_REJECTED, /* is not supported; any value other than `usual` is an error */
};

struct etcd_flag {
    const char *name; /* without the leading dashes */
    enum etcd_type type;
    enum etcd_treatment treatment;
    const char *target;
    /*
     * For a translated flag: the value to use if the flag is not set (etcd's default), or "" to use
     * metastore's default. For ETCD_IGNORED and ETCD_REJECTED: the one value that causes no warning
     * or error, because it matches metastore's behavior, or "" if there is none.
     */
    const char *usual;
    /*
     * Text that explains the flag in the reference documentation, in complete sentences, or "". The
     * error message for an ETCD_REJECTED flag also includes this text.
     */
    const char *note;
};

/* Returns the flag at `position` in the table, or NULL past the end. */
const struct etcd_flag *etcd_flag_at(size_t position);

/* Returns the position of a flag in the table. */
size_t etcd_flag_position(const struct etcd_flag *flag);

/* Returns the flag with the given name, or NULL. name need not be NUL-terminated. */
const struct etcd_flag *etcd_flag_find(const char *name, size_t name_bytes);

/* Returns the flag that an alias stands for. Returns any other flag unchanged. */
const struct etcd_flag *etcd_flag_resolve(const struct etcd_flag *flag);

#define ETCD_FLAG_DESCRIPTION_BYTES 512

/* Writes a description of what the flag does in metastore, in complete sentences. */
void etcd_flag_describe(const struct etcd_flag *flag, char dst[static ETCD_FLAG_DESCRIPTION_BYTES]);

#endif
