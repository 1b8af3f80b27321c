/*
 * Tells the operator what a new member is waiting for, and how to start its node. metastorectl and
 * the console both show this text.
 */
#ifndef METASTORE_COMMON_STATUS_NEXT_STEP_H
#define METASTORE_COMMON_STATUS_NEXT_STEP_H

#include <stdio.h>

#include "common/status/status_page.h"

/*
 * Prints the text for a member of `raft` whose stage is not MS_STAGE_JOINED. Its lines are
 * sentences, or indented command lines.
 */
void ms_next_step_print(const struct ms_raft_status *raft, const struct ms_status_member *member,
                        FILE *out);

#endif
