/*
 * What the steps that run before the first worker need from the supervisor.
 */
#ifndef METASTORE_SUPERVISOR_START_CONTEXT_H
#define METASTORE_SUPERVISOR_START_CONTEXT_H

#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

/* Everything in the struct is borrowed. A step may update the configuration and the directory. */
struct start_context {
    struct ms_config *config;
    struct datadir *datadir; /* Open and locked. */
    int program_fd;          /* The executable, from which helpers are started. */
};

#endif
