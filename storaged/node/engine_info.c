#include "storaged/node/engine_info.h"

bool engine_info_is_only_voter(struct engine *engine, node_id self)
{
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state conf;
    size_t len_bytes = 0;

    /*
     * If the cluster configuration is unreadable, return true. That is the safe choice: it makes
     * reads wait until the whole log is applied, so they cannot be stale.
     */
    return engine_conf(engine, encoded, &len_bytes, NULL) != MS_OK ||
           ms_conf_state_decode(encoded, len_bytes, &conf) != MS_OK ||
           !ms_conf_state_has_other_voter(&conf, self);
}

struct api_links_engine_info engine_info_of(const struct recovered *parts, node_id self)
{
    struct ms_store_meta meta;
    struct log_state state;
    raft_index log_end;
    bool awaits_bump;

    engine_meta(parts->engine, &meta);
    log_store_state(parts->store, &state);
    awaits_bump = apply_has_pending_bump(parts->apply) && state.last_term < state.hard_state.term;
    log_end = state.last_index + (awaits_bump ? 1 : 0);
    /*
     * Compute read_floor, the log index that must be applied before apid serves a read without a
     * ReadIndex request.
     *
     * A single voter serves reads without consulting other nodes, so it must first apply its whole
     * log. Applying the log only up to the stored commit index could miss acknowledged writes,
     * because that index can be out of date. After a restore, it must also apply the entry that it
     * is about to append, at which the revision jumps.
     *
     * With several voters, reads do not wait for the whole log. A leader could truncate the end of
     * the log, and the wait might then never end.
     *
     * A restored log can end with unconfirmed writes, which not even a serializable read may miss
     * or see with their old revisions.
     */
    return (struct api_links_engine_info){
        .epoch = state_dir_epoch(parts->state_dir),
        .directory = state_dir_path(parts->state_dir),
        .read_floor = engine_info_is_only_voter(parts->engine, self) ? log_end : meta.applied,
        .stale_floor = apply_has_unconfirmed_writes(parts->apply) ? log_end : 0,
    };
}
