/* Remembers what is open read-only for lack of space, and checks for that space. */
#include "storaged/startup/shortage.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "common/base/log.h"
#include "common/node/disk_policy.h"

/* Time between two checks for free space. It also limits how often storaged restarts for it. */
#define CHECK_MS 2000

static struct shortage {
    int sys_errno;            /* 0 if the part is open for writing */
    char directory[PATH_MAX]; /* empty until it is watched */
    uint64_t needed_bytes;    /* the free space at which to try again */
    struct ms_instant check_at;
} shortages[SHORTAGE_PART_COUNT];

void shortage_begin(enum shortage_part part, int sys_errno)
{
    shortages[part].sys_errno = ms_disk_is_shortage(sys_errno) ? sys_errno : ENOSPC;
}

bool shortage_has_begun(enum shortage_part part)
{
    return shortages[part].sys_errno != 0;
}

void shortage_watch(enum shortage_part part, const char *directory, uint64_t reserve_bytes)
{
    struct shortage *shortage = &shortages[part];
    const enum ms_disk_shortage cause = ms_disk_shortage_of(shortage->sys_errno, directory);
    const struct ms_disk_facts facts = {
        .reserve_bytes = MAX(reserve_bytes,
                             ms_disk_reserve_bytes(0, ms_disk_measure(-1, directory).total_bytes))};

    /* Only a restart of the node can raise its limit. */
    if (cause == MS_DISK_FILE_SIZE) {
        ms_log(MS_LOG_ERROR, "this node only serves reads until it restarts with a higher limit",
               MS_F_STR("cause", ms_disk_shortage_text(cause)), MS_F_STR("dir", directory));
        return;
    }
    shortage->needed_bytes = ms_disk_needed_bytes(MS_DISK_ROCKS_REOPEN, 0, facts);
    ms_log(MS_LOG_ERROR, "this node only serves reads until space is freed",
           MS_F_STR("cause", ms_disk_shortage_text(cause)), MS_F_STR("dir", directory),
           MS_F_U64("needed_bytes", shortage->needed_bytes));
    (void)snprintf(shortage->directory, sizeof(shortage->directory), "%s", directory);
    shortage->check_at = ms_clock_add_ms(ms_clock_now(), CHECK_MS);
}

bool shortage_has_ended(struct ms_instant now)
{
    for (struct shortage *each = shortages; each < shortages + SHORTAGE_PART_COUNT; each++) {
        if (each->directory[0] != '\0' && now.ns >= each->check_at.ns) {
            each->check_at = ms_clock_add_ms(now, CHECK_MS);
            if (ms_disk_try(each->directory, each->needed_bytes) == 0) {
                return true;
            }
        }
    }
    return false;
}
