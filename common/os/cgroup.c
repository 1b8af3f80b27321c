/*
 * Reads the limits of the process's control group. /proc/self/cgroup names the process's group in
 * each hierarchy, and /proc/self/mountinfo tells where that hierarchy is mounted; see cgroups(7)
 * and proc(5). In a container, often only a subtree is mounted.
 */
#include "common/os/cgroup.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/decimal.h"

/* cgroup v1 reports "no limit" as a number larger than this constant. */
#define UNLIMITED (UINT64_C(1) << 62)

struct controller {
    const char *name;
    /* Lowers *limit to the controller's limit in the cgroup `directory`. */
    void (*lower)(const char *directory, uint64_t *limit);
};

static FILE *open_in(const char *directory, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof(path), "%s/%s", directory, name) < (int)sizeof(path)
               ? fopen(path, "re")
               : NULL;
}

/*
 * Lowers *limit to the limit in the cgroup file `name`, if that limit is lower. The limit is
 * the number that follows `prefix` at the start of a line.
 */
static void lower_to(const char *directory, const char *name, const char *prefix, uint64_t *limit)
{
    FILE *file = open_in(directory, name);
    char line[128];

    if (file == NULL) {
        return; /* A missing file is normal, because cgroup v1 and v2 use different file names. */
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        uint64_t value;

        if (strncmp(line, prefix, strlen(prefix)) == 0) {
            const char *digits = line + strlen(prefix);

            if (ms_decimal_parse(digits, strcspn(digits, " \n"), &value) && value < *limit) {
                *limit = value;
            }
        }
    }
    (void)fclose(file);
}

static void lower_to_memory_limit(const char *directory, uint64_t *limit)
{
    lower_to(directory, "memory.max", "", limit);
    /* memory.high counts as a limit, because the kernel throttles a group that exceeds it. */
    lower_to(directory, "memory.high", "", limit);
    lower_to(directory, "memory.limit_in_bytes", "", limit);
    /*
     * hierarchical_memory_limit includes the limits of ancestor groups that are outside the
     * mounted subtree.
     */
    lower_to(directory, "memory.stat", "hierarchical_memory_limit ", limit);
}

/* Lowers *limit to the CPU quota of the cgroup `directory`, in cores, rounded up. */
static void lower_to_cpu_quota(const char *directory, uint64_t *limit)
{
    uint64_t quota_us = UNLIMITED;
    uint64_t period_us = UNLIMITED;
    char quota_field[32];

    lower_to(directory, "cpu.max", "", &quota_us);
    (void)snprintf(quota_field, sizeof(quota_field), "%" PRIu64 " ", quota_us);
    lower_to(directory, "cpu.max", quota_field, &period_us); /* The line is "QUOTA PERIOD". */
    lower_to(directory, "cpu.cfs_quota_us", "", &quota_us);
    lower_to(directory, "cpu.cfs_period_us", "", &period_us);
    if (quota_us < UNLIMITED && period_us > 0) {
        *limit = MIN(*limit, howmany(quota_us, period_us));
    }
}

/* Lowers *limit to the lowest limit of `group` and its ancestors, up to the mount point. */
static void lower_to_ancestors(const struct controller *controller, const char *mount_point,
                               const char *group, uint64_t *limit)
{
    char directory[PATH_MAX];
    char *slash;

    if (snprintf(directory, sizeof(directory), "%s%s", mount_point, group) >=
        (int)sizeof(directory)) {
        return;
    }
    do {
        controller->lower(directory, limit);
        slash = strrchr(directory + strlen(mount_point), '/');
        if (slash != NULL) {
            *slash = '\0';
        }
    } while (slash != NULL);
}

static bool lists_controller(char *list, const struct controller *controller)
{
    while (list != NULL) {
        if (strcmp(strsep(&list, ","), controller->name) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the next field of a line, or "" if there is none. */
static char *next_field(char **rest, const char *separators)
{
    static char none[1];

    return *rest != NULL ? strsep(rest, separators) : none;
}

/*
 * Handles one line of mountinfo. If the line describes a cgroup mount, lowers *limit to the
 * lowest limit of `group` and its ancestors. The line has the form "ID PARENT DEVICE ROOT
 * MOUNT-POINT ... - TYPE SOURCE OPTIONS".
 */
static void lower_to_mount(const struct controller *controller, char *line, bool is_v2,
                           const char *group, uint64_t *limit)
{
    char *tail = strstr(line, " - ");
    const char *root;
    const char *type;
    size_t root_bytes;

    if (tail == NULL) {
        return;
    }
    tail += strlen(" - ");
    type = next_field(&tail, " ");
    (void)next_field(&tail, " ");
    if (strcmp(type, is_v2 ? "cgroup2" : "cgroup") != 0 ||
        (!is_v2 && !lists_controller(next_field(&tail, "\n"), controller))) {
        return;
    }
    for (int i = 0; i < 3; i++) {
        (void)next_field(&line, " ");
    }
    root = next_field(&line, " ");
    root_bytes = strlen(root) > strlen("/") ? strlen(root) : 0;
    /*
     * Read the limits of the process's cgroup and its ancestors. A mount may show only part of the
     * cgroup hierarchy. If the process's cgroup is not in that part, read only the limit of the
     * cgroup at the mount point.
     */
    lower_to_ancestors(controller, next_field(&line, " "),
                       strncmp(group, root, root_bytes) == 0 ? group + root_bytes : "", limit);
}

static void lower_to_hierarchy(const struct controller *controller, const char *proc_dir,
                               bool is_v2, const char *group, uint64_t *limit)
{
    FILE *mounts = open_in(proc_dir, "mountinfo");
    size_t capacity_bytes = 0;
    char *line = NULL;

    if (mounts == NULL) {
        return;
    }
    while (getline(&line, &capacity_bytes, mounts) > 0) {
        lower_to_mount(controller, line, is_v2, group, limit);
    }
    free(line);
    (void)fclose(mounts);
}

/* Returns the lowest limit of the controller for this process, or UNLIMITED. */
static uint64_t find_limit(const struct controller *controller, const char *proc_dir)
{
    FILE *groups = open_in(proc_dir, "cgroup");
    uint64_t limit = UNLIMITED;
    char line[PATH_MAX + 256];

    if (groups == NULL) {
        return UNLIMITED;
    }
    /* Each line is "ID:CONTROLLERS:GROUP". The line of cgroup v2 lists no controllers. */
    while (fgets(line, sizeof(line), groups) != NULL) {
        char *rest = line;
        char *controllers;

        (void)next_field(&rest, ":");
        controllers = next_field(&rest, ":");
        if (controllers[0] == '\0' || lists_controller(controllers, controller)) {
            lower_to_hierarchy(controller, proc_dir, controllers[0] == '\0',
                               next_field(&rest, "\n"), &limit);
        }
    }
    (void)fclose(groups);
    return limit;
}

uint64_t ms_cgroup_memory_limit_bytes(const char *proc_dir)
{
    const struct controller memory = {.name = "memory", .lower = lower_to_memory_limit};
    const uint64_t limit_bytes = find_limit(&memory, proc_dir);

    return limit_bytes < UNLIMITED ? limit_bytes : 0;
}

uint64_t ms_cgroup_cpu_limit_cores(const char *proc_dir)
{
    const struct controller cpu = {.name = "cpu", .lower = lower_to_cpu_quota};
    const uint64_t cores = find_limit(&cpu, proc_dir);

    return cores < UNLIMITED ? cores : 0;
}
