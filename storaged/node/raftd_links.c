#include "storaged/node/raftd_links.h"

void raftd_links_init(struct raftd_links *links, struct applier *applier, struct log_thread *log)
{
    *links = (struct raftd_links){.applier = applier, .log = log};
    ms_link_init_closed(&links->next_log);
    ms_link_init_closed(&links->next_apply);
}

void raftd_links_fini(struct raftd_links *links)
{
    if (links->applier != NULL) {
        ms_link_fini(&links->next_log);
        ms_link_fini(&links->next_apply);
    }
}

void raftd_links_drop_log(struct raftd_links *links)
{
    links->log_drop_seq = log_thread_drop_link(links->log);
    links->log_draining = true;
}

void raftd_links_on_log_dropped(struct raftd_links *links, uint64_t seq)
{
    if (seq == links->log_drop_seq) {
        links->log_draining = false;
    }
}

void raftd_links_drain(struct raftd_links *links)
{
    if (applier_is_open(links->applier)) {
        applier_drain(links->applier);
        raftd_links_drop_log(links);
    }
}

void raftd_links_take(struct raftd_links *links, const struct ms_link *link)
{
    struct ms_link *next =
        link->info.kind == MS_LINK_RAFT_LOG ? &links->next_log : &links->next_apply;

    ms_link_fini(next);
    *next = *link;
    if (applier_peer(links->applier)->peer_incarnation_id != link->info.peer_incarnation_id) {
        raftd_links_drain(links);
    }
}

bool raftd_links_are_closed(const struct raftd_links *links)
{
    return !applier_is_open(links->applier) && !links->log_draining;
}

bool raftd_links_can_activate(const struct raftd_links *links)
{
    return ms_link_is_open(&links->next_log) && ms_link_is_open(&links->next_apply) &&
           links->next_log.info.peer_incarnation_id == links->next_apply.info.peer_incarnation_id &&
           raftd_links_are_closed(links);
}

int raftd_links_activate(struct raftd_links *links, struct ms_err *err)
{
    struct log_thread_link log;
    struct ms_link apply;
    int rc;

    MS_TRY(engine_conf(applier_engine(links->applier), log.conf, &log.conf_bytes, err));
    log.link = links->next_log;
    ms_link_init_closed(&links->next_log);
    rc = log_thread_take_link(links->log, &log);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "out of memory while connecting the log thread to raftd");
    }
    apply = links->next_apply;
    ms_link_init_closed(&links->next_apply);
    return applier_take_link(links->applier, &apply, err);
}
