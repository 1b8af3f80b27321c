/*
 * Records membership changes in the event history (common/event.h).
 */
#ifndef METASTORE_RAFTD_CONF_MEMBERSHIP_EVENTS_H
#define METASTORE_RAFTD_CONF_MEMBERSHIP_EVENTS_H

#include "raftd/conf/membership.h"

/*
 * Records an event for each member whose role or peer URL differs between the two memberships.
 * Records nothing unless `self` is in one of them, because a new member also applies the changes
 * that were made long before it was added.
 */
void membership_events_record(const struct membership *before, const struct membership *after,
                              node_id self);

#endif
