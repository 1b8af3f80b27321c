/*
 * Process names as they appear in ps, in log messages and on the admin socket.
 */
#include "common/node/roles.h"

const char *ms_role_name(enum ms_role role)
{
    switch (role) {
    case MS_ROLE_SUPERVISOR:
        return "metastore";
    case MS_ROLE_RAFTD:
        return "raftd";
    case MS_ROLE_STORAGED:
        return "storaged";
    case MS_ROLE_APID:
        return "apid";
    }
    return "unknown";
}
