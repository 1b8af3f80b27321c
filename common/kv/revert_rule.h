/*
 * The rule by which `undo`, `revert` and `undelete` decide about a key. metastorectl calls it
 * directly, and the console through the DecideRevert call.
 */
#ifndef METASTORE_COMMON_KV_REVERT_RULE_H
#define METASTORE_COMMON_KV_REVERT_RULE_H

#include "common/v3/messages.h"

/*
 * Decides what to do with a key. Performs no I/O. A key that needs nothing if its old lease still
 * exists needs nothing in either case, so the caller may look the lease up later.
 */
enum v3_revert_decision ms_revert_decide(const struct v3_revert_facts *facts);

#endif
