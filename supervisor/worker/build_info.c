#include "supervisor/worker/build_info.h"

#include <stdio.h>

#include "common/node/version.h"

#ifndef MS_COMMIT
#define MS_COMMIT "unknown"
#endif

const char *build_info_commit(void)
{
    return MS_COMMIT;
}

void build_info_print(const char *program)
{
    (void)printf("%s %s (commit %s, cluster versions %u to %u)\n", program, MS_VERSION,
                 build_info_commit(), MS_CLUSTER_VERSION_MIN, ms_version_cluster_max());
}
