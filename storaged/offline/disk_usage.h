/*
 * Measures what fills a backup, with the scan that a running node uses.
 */
#ifndef METASTORE_STORAGED_OFFLINE_DISK_USAGE_H
#define METASTORE_STORAGED_OFFLINE_DISK_USAGE_H

#include "storaged/engine/engine.h"
#include "storaged/offline/check.h"

/* Implements MS_OFFLINE_DISK_USAGE. fd is borrowed. Can return MS_ENOMEM, MS_ENOSPC or MS_EIO. */
int disk_usage_write(struct engine *engine, const char *prefix, const struct check_events *events,
                     int fd, struct ms_err *err);

#endif
