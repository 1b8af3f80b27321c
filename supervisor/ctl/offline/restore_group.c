#include "supervisor/ctl/offline/restore_group.h"

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/node/cluster_id.h"
#include "supervisor/ctl/client/connection.h"
#include "supervisor/ctl/offline/restore_history.h"

/* This includes the lookup, which loses 5 s for each of up to two name servers that are down. */
#define CONNECT_TIMEOUT_MS 15000

/* The lowest bits of the ID depend on the restored state, and the others on the group. */
#define STATE_BITS 24

static uint64_t group_part(const struct restore_group *group, uint64_t old_id)
{
    const uint64_t seed = XXH3_64bits_withSeed(group->token, strlen(group->token), old_id);
    uint8_t members[MS_CONF_STATE_BYTES_MAX];

    ms_conf_state_encode(group->conf, members);
    return ms_cluster_id_after(
               old_id,
               XXH3_64bits_withSeed(members, ms_conf_state_encoded_bytes(group->conf), seed)) >>
               STATE_BITS |
           1;
}

static bool has_written(const struct backup_dir *dir, uint64_t cluster_id, node_id member)
{
    for (size_t i = 0; i < dir->count; i++) {
        if (dir->files[i].cluster_id == cluster_id &&
            strtoull(dir->files[i].source + strlen("m"), NULL, 10) == member) {
            return true;
        }
    }
    return false;
}

/* A restore has no credentials for the peer port, so it only connects, and without TLS. */
static bool is_any_member_running(const struct restore_group *group, int cancel_fd)
{
    bool is_running = false;

    for (uint32_t i = 0; !is_running && i < group->conf->member_count; i++) {
        const char *urls = group->conf->members[i].peer_url;
        const char *address = urls + strcspn(urls, ":");
        const struct connection_wait wait = {
            .until = ms_clock_add_ms(ms_clock_now(), CONNECT_TIMEOUT_MS),
            .interrupt_fd = cancel_fd};
        struct connection connection = {.fd = -1};
        struct ms_err ignored;
        char url[PATH_MAX];

        (void)snprintf(url, sizeof(url), "%.4s%.*s", urls, (int)strcspn(address, ","), address);
        is_running = connection_open(&connection, url, &wait, &ignored) == MS_OK;
        connection_close(&connection);
    }
    return is_running;
}

uint64_t restore_group_find_started(const struct restore_group *group,
                                    const struct restore_source_env *env,
                                    const struct backup_dir *dir)
{
    const struct backup_name *newest = NULL;

    for (const struct backup_name *old = dir->files; old < dir->files + dir->count; old++) {
        if ((old == dir->files || !backup_name_same_series(old, old - 1)) &&
            restore_history_is_wanted(old, env->arguments->text[OPTION_SERIES])) {
            const uint64_t upper = group_part(group, old->cluster_id);

            for (size_t i = 0; i < dir->count; i++) {
                if (dir->files[i].cluster_id >> STATE_BITS == upper &&
                    (newest == NULL || dir->files[i].time_s > newest->time_s)) {
                    newest = &dir->files[i];
                }
            }
        }
    }
    return newest != NULL && !has_written(dir, newest->cluster_id, group->self) &&
                   is_any_member_running(group, env->monitor.cancel_fd)
               ? newest->cluster_id
               : 0;
}

int restore_group_assign_id(const struct restore_group *group, const struct arguments *arguments,
                            const struct backup_dir *dir, const struct ms_offline_response *state,
                            uint64_t started_id, struct ms_err *err)
{
    const uint64_t position[] = {htole64(state->index),
                                 htole64(state->term),
                                 htole64(state->revision),
                                 htole64(state->end_hash),
                                 htole64(arguments->number[OPTION_MIN_REVISION]),
                                 htole64(arguments->number[OPTION_BUMP_REVISION])};
    const uint64_t id = group_part(group, state->cluster_id) << STATE_BITS |
                        XXH3_64bits_withSeed(position, sizeof(position), MS_OFFLINE_NUMBERING_ID) >>
                            (64 - STATE_BITS);

    if (started_id != 0 && id != started_id) {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "the other members run as cluster %016" PRIx64
            ", which was restored to a different state; use the same options as for them, or restore all members with a new --token",
            started_id);
    }
    if (has_written(dir, id, group->self)) {
        return ms_err_set(
            err, MS_EINVAL, 0,
            "this member has already run in cluster %016" PRIx64
            ", which the same command created and which may have newer writes; see \"metastorectl backup list\", and restore all members with a new --token",
            id);
    }
    group->conf->cluster_id = id;
    return MS_OK;
}
