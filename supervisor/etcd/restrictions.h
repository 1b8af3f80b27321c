/*
 * Reads the flags of etcd that restrict access or shorten a lifetime, and have no native option.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_RESTRICTIONS_H
#define METASTORE_SUPERVISOR_ETCD_RESTRICTIONS_H

#include "supervisor/etcd/settings.h"

/* Fills in *out from untranslated settings. Returns MS_EUSAGE for a value that is invalid. */
int etcd_restrictions_read(struct etcd_settings *settings, struct ms_restrictions *out,
                           struct ms_err *err);

#endif
