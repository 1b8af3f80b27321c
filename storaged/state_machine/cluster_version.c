/*
 * Stores the cluster version in the replicated state, and checks that this build understands each
 * log entry.
 *
 * This node never skips an entry that it does not understand. Members that understand the entry
 * would execute it, and the replicas would diverge.
 */
#include "common/kv/command_rules.h"
#include "storaged/engine/version_record.h"
#include "storaged/state_machine/private.h"

int apply_cluster_version_load(struct apply *apply, struct ms_err *err)
{
    MS_TRY(version_record_load(apply->engine, &apply->cluster_version, err));
    return ms_version_check_cluster(apply->cluster_version, "the stored state", err);
}

uint32_t apply_cluster_version(const struct apply *apply)
{
    return apply->cluster_version;
}

int apply_check_understood(struct apply *apply, const struct apply_entry *entry, struct ms_err *err)
{
    struct ms_command command;

    if (entry->type == MS_ENTRY_CONF_CHANGE || entry->type == MS_ENTRY_CONF_CHANGE_V2 ||
        (entry->type == MS_ENTRY_NORMAL && entry->len_bytes == 0)) {
        return MS_OK;
    }
    if (entry->type != MS_ENTRY_NORMAL ||
        ms_command_decode(entry->data, entry->len_bytes, &command) != MS_OK ||
        ms_command_required_version(&command, &apply->tree) > apply->cluster_version) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "cannot apply log entry %ju: the entry's command is unknown in "
                          "cluster version %u, and skipping it would make the replicas diverge; "
                          "use the version of metastore that wrote the entry, or a later one",
                          (uintmax_t)entry->index, apply->cluster_version);
    }
    return command.kind == MS_COMMAND_CLUSTER_VERSION
               ? ms_version_check_cluster(command.cluster_version, "the log", err)
               : MS_OK;
}

int apply_cluster_version_command(struct apply_step *step)
{
    struct apply *apply = step->apply;

    if (step->command->cluster_version <= apply->cluster_version) {
        return MS_OK;
    }
    apply->cluster_version = (uint32_t)step->command->cluster_version;
    apply_events_on_version(step);
    return version_record_store(apply->engine, apply->cluster_version, step->err);
}
