#include "common/node/version.h"

#include <xxhash.h>

uint32_t ms_version_cluster_max(void)
{
    return MS_CLUSTER_VERSION_MAX;
}

int ms_version_check_cluster(uint64_t version, const char *subject, struct ms_err *err)
{
    if (version <= ms_version_cluster_max()) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EVERSION, 0,
                      "%s requires cluster version %ju, but this build supports versions up to %u; "
                      "use a release of metastore that supports cluster version %ju",
                      subject, (uintmax_t)version, ms_version_cluster_max(), (uintmax_t)version);
}

uint64_t ms_version_checkpoint_format(void)
{
#if MS_ROCKSDB
    static const char name[] = MS_VERSION " " MS_ROCKSDB_LIBRARY;

    return XXH3_64bits(name, sizeof(name)) | 1;
#else
    return 0;
#endif
}
