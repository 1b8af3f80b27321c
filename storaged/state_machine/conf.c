/*
 * Cluster configurations that are queued until their log entries are applied.
 *
 * raftd computes the configuration that results from a membership change and sends that
 * configuration before the change's log entry. The state machine stores the configuration in the
 * engine commit that applies the entry.
 */
#include <stdlib.h>
#include <string.h>

#include "storaged/state_machine/private.h"

/* If raftd dies between a configuration and its entry, its successor sends both again. */
static bool is_pending(const struct apply *apply, raft_index index)
{
    for (size_t i = 0; i < apply->conf_count; i++) {
        if (apply->confs[i].index == index) {
            return true;
        }
    }
    return false;
}

int apply_conf(struct apply *apply, raft_index index, const uint8_t *conf, size_t len_bytes,
               struct ms_err *err)
{
    struct ms_conf_state decoded;
    struct apply_pending_conf *pending;
    struct ms_store_meta meta;

    engine_meta(apply->engine, &meta);
    if (index <= meta.applied || is_pending(apply, index)) {
        return MS_OK;
    }
    if (ms_conf_state_decode(conf, len_bytes, &decoded) != MS_OK) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the configuration for entry %llu",
                          (unsigned long long)index);
    }
    if (apply->conf_count > 0 && index <= apply->confs[apply->conf_count - 1].index) {
        return ms_err_set(
            err, MS_EPROTO, 0,
            "configuration for entry %llu arrived out of order, after the configuration "
            "for entry %llu",
            (unsigned long long)index,
            (unsigned long long)apply->confs[apply->conf_count - 1].index);
    }
    if (apply->conf_count == APPLY_CONFS_MAX) {
        return ms_err_set(err, MS_EFULL, 0, "too many pending configuration changes (limit %d)",
                          APPLY_CONFS_MAX);
    }
    pending = &apply->confs[apply->conf_count];
    pending->data = malloc(len_bytes);
    if (pending->data == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "state machine: out of memory");
    }
    memcpy(pending->data, conf, len_bytes);
    pending->len_bytes = len_bytes;
    pending->index = index;
    apply->conf_count++;
    apply_events_on_conf(apply, index, &decoded);
    return MS_OK;
}

int apply_conf_store(struct apply *apply, raft_index index, struct ms_err *err)
{
    const struct apply_pending_conf *newest = NULL;

    for (size_t i = 0; i < apply->conf_count && apply->confs[i].index <= index; i++) {
        newest = &apply->confs[i];
    }
    return newest == NULL ? MS_OK
                          : engine_set_conf(apply->engine, newest->data, newest->len_bytes, err);
}

void apply_conf_drop(struct apply *apply, raft_index index)
{
    size_t dropped = 0;

    while (dropped < apply->conf_count && apply->confs[dropped].index <= index) {
        free(apply->confs[dropped].data);
        dropped++;
    }
    apply->conf_count -= dropped;
    memmove(apply->confs, &apply->confs[dropped], apply->conf_count * sizeof(apply->confs[0]));
}
