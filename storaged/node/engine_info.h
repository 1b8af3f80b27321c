/*
 * Determines how the apids read a state, and from which log index on they may.
 */
#ifndef METASTORE_STORAGED_NODE_ENGINE_INFO_H
#define METASTORE_STORAGED_NODE_ENGINE_INFO_H

#include "storaged/api/links.h"
#include "storaged/startup/recovery.h"

/*
 * Returns the engine information that is sent to every apid: the number (epoch) and directory of
 * the current copy of the state, and the log index that must be applied before reads are served.
 */
struct api_links_engine_info engine_info_of(const struct recovered *parts, node_id self);

/* Returns true if the applied cluster configuration has no voter other than `self`. */
bool engine_info_is_only_voter(struct engine *engine, node_id self);

#endif
