/*
 * Creates the node directory and its identity file in the same way as the supervisor.
 */
#include "tests/faults/identity_work.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "supervisor/datadir/datadir.h"
#include "tests/faults/layer.h"

#define STEP_MADE 1 /* Workload step after which the identity file exists. */
#define STEP_USED 2 /* Workload step after which the identity file marks the directory as used. */

static void configure(const struct place *place, struct ms_config *out)
{
    memset(out, 0, sizeof(*out));
    out->id = 1;
    (void)snprintf(out->node_dir, sizeof(out->node_dir), "%s/data/1", place->data);
}

static int run(const struct place *place, struct ms_err *err)
{
    static struct ms_config config;
    struct datadir datadir;
    int rc;

    configure(place, &config);
    layer_try(STEP_MADE);
    rc = datadir_open(&config, &datadir, err);
    if (rc != MS_OK) {
        return rc;
    }
    layer_ack(STEP_MADE);
    layer_try(STEP_USED);
    rc = datadir.was_used ? MS_OK : datadir_write_used(&datadir, &config, err);
    if (rc == MS_OK) {
        layer_ack(STEP_USED);
    }
    datadir_close(&datadir);
    return rc;
}

static bool check(const struct place *place, uint64_t acked, uint64_t *step, char *why)
{
    static struct ms_config config;
    char path[sizeof(config.node_dir) + 16];
    struct ms_err err = {.status = MS_OK};
    struct datadir datadir;
    bool existed;
    int rc;

    (void)acked;
    configure(place, &config);
    (void)snprintf(path, sizeof(path), "%s/identity", config.node_dir);
    /*
     * Check whether the identity file exists before calling datadir_open(), which creates the file
     * if it is missing.
     */
    existed = access(path, F_OK) == 0;
    rc = datadir_open(&config, &datadir, &err);
    if (rc != MS_OK) {
        return check_failed(why, "cannot reopen: %s: %s", ms_status_text(rc), err.text);
    }
    *step = !existed ? 0 : datadir.was_used ? STEP_USED : STEP_MADE;
    datadir_close(&datadir);
    return true;
}

const struct workload identity_work = {
    .name = "identity", .cost = 1, .last_step = STEP_USED, .run = run, .check = check};
