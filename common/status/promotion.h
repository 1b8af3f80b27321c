/*
 * Tells a new voter, which starts as a learner, from a member that is meant to stay one.
 */
#ifndef METASTORE_COMMON_STATUS_PROMOTION_H
#define METASTORE_COMMON_STATUS_PROMOTION_H

#include "common/status/status_page.h"

/*
 * Returns true if this member is a learner that will be promoted automatically. A learner whose
 * data ID is not recorded yet counts too, because its stage does not tell.
 */
bool ms_promotion_is_pending(const struct ms_status_page *page);

#endif
