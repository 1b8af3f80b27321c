/*
 * Finds the memory and CPU limits of the process's control group, for cgroup v1 and v2.
 */
#ifndef METASTORE_COMMON_OS_CGROUP_H
#define METASTORE_COMMON_OS_CGROUP_H

#include <stdint.h>

/*
 * Returns the lowest memory limit of the process's cgroup and its ancestors, in bytes. Returns 0 if
 * there is no limit, or if no cgroup file system is mounted. proc_dir is "/proc/self", except in
 * tests.
 */
uint64_t ms_cgroup_memory_limit_bytes(const char *proc_dir);

/*
 * Like ms_cgroup_memory_limit_bytes(), for the CPU quota. The result is in cores, rounded up.
 */
uint64_t ms_cgroup_cpu_limit_cores(const char *proc_dir);

#endif
