/*
 * Records membership changes in the event history (common/node/event.h).
 */
#ifndef METASTORE_RAFTD_CONF_MEMBERSHIP_EVENTS_H
#define METASTORE_RAFTD_CONF_MEMBERSHIP_EVENTS_H

#include "raftd/conf/membership.h"

/*
 * Records an event for each member whose role or peer URL differs between the two memberships.
 * Records nothing if this node (`self`) is in neither membership. A new member therefore does not
 * record the old changes that it replays from the log.
 */
void membership_events_record(const struct membership *before, const struct membership *after,
                              node_id self);

#endif
