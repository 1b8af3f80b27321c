/*
 * Translates etcd's flags to native command-line options.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_TRANSLATE_H
#define METASTORE_SUPERVISOR_ETCD_TRANSLATE_H

#include "common/base/err.h"
#include "supervisor/etcd/settings.h"

/* A native command line, including argv[0]. The strings belong to a struct etcd_settings. */
struct etcd_arguments {
    int argc;
    char *argv[ETCD_FLAGS_MAX];
};

struct etcd_translation {
    struct etcd_arguments given;    /* what the user asked for */
    struct etcd_arguments defaults; /* etcd's defaults, which METASTORE_* variables may override */
    struct etcd_names ignored;      /* flags that have no effect */
    struct etcd_names limited;      /* out-of-range flags, each as FLAG=CLAMPED_VALUE */
    struct ms_restrictions restrictions;
    bool wants_v2; /* true with --enable-v2 */
};

/*
 * Fills in *out, which must be zero-initialized. Replaces the values in `settings` by their
 * translations. Returns MS_EUSAGE for a flag that is invalid, not supported, or contradicts another
 * one. The native options are not validated here.
 */
int etcd_translate(struct etcd_settings *settings, struct etcd_translation *out,
                   struct ms_err *err);

/*
 * Like etcd_translate(), for an etcd on another machine: reads no file, and accepts unsupported
 * flags. Only the options that clients depend on are meaningful. *out is filled in even after an
 * error.
 */
int etcd_translate_client_flags(struct etcd_settings *settings, struct etcd_translation *out,
                                struct ms_err *err);

#endif
