/*
 * Finds the settings and the data of an etcd that its v3 API does not show, and that metastore
 * lacks.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_PREFLIGHT_H
#define METASTORE_SUPERVISOR_CTL_COPY_PREFLIGHT_H

#include "supervisor/ctl/client/client.h"

/* Receives one sentence, which can quote any bytes. A blocker would make a takeover lose data. */
typedef void copy_finding_fn(void *ctx, bool is_blocker, const char *text);

/*
 * Checks the command line of each endpoint of `source`, and looks for v2 keys. Whatever cannot be
 * checked is reported as a finding too. Reports nothing for an endpoint that is a metastore node.
 */
void copy_preflight_inspect(const struct client *source, copy_finding_fn *report, void *ctx);

#endif
