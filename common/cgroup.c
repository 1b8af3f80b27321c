/*
 * The file `cgroup` names the process's group in each hierarchy, and `mountinfo` tells where that
 * hierarchy is mounted; see cgroups(7) and proc(5). In a container, often only a subtree is
 * mounted.
 */
#include "common/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"

/* cgroup v1 reports "no limit" as a number larger than this constant. */
#define UNLIMITED_BYTES (UINT64_C(1) << 62)

static FILE *open_in(const char *directory, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof(path), "%s/%s", directory, name) < (int)sizeof(path)
               ? fopen(path, "re")
               : NULL;
}

/*
 * Lowers *limit_bytes to the limit in the cgroup file `name`, if that limit is lower. The limit is
 * the number that follows `prefix` at the start of a line.
 */
static void lower_to(const char *directory, const char *name, const char *prefix,
                     uint64_t *limit_bytes)
{
    FILE *file = open_in(directory, name);
    char line[128];

    if (file == NULL) {
        return; /* A missing file is normal, because cgroup v1 and v2 use different file names. */
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        uint64_t bytes;

        if (strncmp(line, prefix, strlen(prefix)) == 0) {
            const char *digits = line + strlen(prefix);

            if (ms_decimal_parse(digits, strcspn(digits, "\n"), &bytes) && bytes < *limit_bytes) {
                *limit_bytes = bytes;
            }
        }
    }
    (void)fclose(file);
}

/*
 * Lowers *limit_bytes to the lowest memory limit of `group` and its ancestors, up to the mount
 * point.
 */
static void lower_to_ancestors(const char *mount_point, const char *group, uint64_t *limit_bytes)
{
    char directory[PATH_MAX];
    char *slash;

    if (snprintf(directory, sizeof(directory), "%s%s", mount_point, group) >=
        (int)sizeof(directory)) {
        return;
    }
    do {
        lower_to(directory, "memory.max", "", limit_bytes);
        /* memory.high counts as a limit, because the kernel throttles a group that exceeds it. */
        lower_to(directory, "memory.high", "", limit_bytes);
        lower_to(directory, "memory.limit_in_bytes", "", limit_bytes);
        /*
         * hierarchical_memory_limit includes the limits of ancestor groups that are outside the
         * mounted subtree.
         */
        lower_to(directory, "memory.stat", "hierarchical_memory_limit ", limit_bytes);
        slash = strrchr(directory + strlen(mount_point), '/');
        if (slash != NULL) {
            *slash = '\0';
        }
    } while (slash != NULL);
}

static bool lists_memory(char *list)
{
    while (list != NULL) {
        if (strcmp(strsep(&list, ","), "memory") == 0) {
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
 * Handles one line of mountinfo. If the line describes a cgroup mount, lowers *limit_bytes to the
 * lowest memory limit of `group` and its ancestors. The line has the form "ID PARENT DEVICE ROOT
 * MOUNT-POINT ... - TYPE SOURCE OPTIONS".
 */
static void lower_to_mount(char *line, bool is_v2, const char *group, uint64_t *limit_bytes)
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
        (!is_v2 && !lists_memory(next_field(&tail, "\n")))) {
        return;
    }
    for (int i = 0; i < 3; i++) {
        (void)next_field(&line, " ");
    }
    root = next_field(&line, " ");
    root_bytes = strlen(root) > strlen("/") ? strlen(root) : 0;
    /*
     * If the process's group is outside the mounted subtree, only the limit at the mount point can
     * be read.
     */
    lower_to_ancestors(next_field(&line, " "),
                       strncmp(group, root, root_bytes) == 0 ? group + root_bytes : "",
                       limit_bytes);
}

static void lower_to_hierarchy(const char *proc_dir, bool is_v2, const char *group,
                               uint64_t *limit_bytes)
{
    FILE *mounts = open_in(proc_dir, "mountinfo");
    size_t capacity_bytes = 0;
    char *line = NULL;

    if (mounts == NULL) {
        return;
    }
    while (getline(&line, &capacity_bytes, mounts) > 0) {
        lower_to_mount(line, is_v2, group, limit_bytes);
    }
    free(line);
    (void)fclose(mounts);
}

uint64_t ms_cgroup_memory_limit_bytes(const char *proc_dir)
{
    FILE *groups = open_in(proc_dir, "cgroup");
    uint64_t limit_bytes = UNLIMITED_BYTES;
    char line[PATH_MAX + 256];

    if (groups == NULL) {
        return 0;
    }
    /* Each line is "ID:CONTROLLERS:GROUP". The line of cgroup v2 lists no controllers. */
    while (fgets(line, sizeof(line), groups) != NULL) {
        char *rest = line;
        char *controllers;

        (void)next_field(&rest, ":");
        controllers = next_field(&rest, ":");
        if (controllers[0] == '\0' || lists_memory(controllers)) {
            lower_to_hierarchy(proc_dir, controllers[0] == '\0', next_field(&rest, "\n"),
                               &limit_bytes);
        }
    }
    (void)fclose(groups);
    return limit_bytes < UNLIMITED_BYTES ? limit_bytes : 0;
}
