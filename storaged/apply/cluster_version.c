/*
 * The cluster version in the replicated state, and the check that this build understands an entry.
 *
 * The version is stored in one metadata record, as 4 little-endian bytes. A state without that
 * record has version 1.
 *
 * An entry that is not understood is never skipped. Members that understand the entry would execute
 * it, and the replicas would diverge.
 */
#include "common/kv/command_version.h"
#include "common/le.h"
#include "storaged/apply/private.h"

#define RECORD_BYTES 4

static const uint8_t record_name[] = {ENGINE_RECORD_CLUSTER_VERSION};

static int load(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                size_t value_bytes, struct ms_err *err)
{
    struct apply *apply = ctx;

    (void)name;
    if (name_bytes != sizeof(record_name) || value_bytes != RECORD_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the cluster version record");
    }
    apply->cluster_version = ms_le_get_u32(value);
    return ms_version_check_cluster(apply->cluster_version, "the stored state", err);
}

int apply_cluster_version_load(struct apply *apply, struct ms_err *err)
{
    apply->cluster_version = MS_CLUSTER_VERSION_1;
    return engine_records_with_prefix(apply->engine, record_name, sizeof(record_name), load, apply,
                                      err);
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
                          "cannot apply log entry %ju: this build does not know its command in "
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
    uint8_t value[RECORD_BYTES];

    if (step->command->cluster_version <= apply->cluster_version) {
        return MS_OK;
    }
    apply->cluster_version = (uint32_t)step->command->cluster_version;
    ms_le_put_u32(value, apply->cluster_version);
    return engine_record_put(apply->engine, record_name, sizeof(record_name), value, sizeof(value),
                             step->err);
}
