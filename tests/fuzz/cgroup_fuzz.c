/*
 * Fuzzes the search for the cgroup's memory limit. Any file contents must produce either a
 * plausible limit or no limit.
 *
 * The input holds the contents of the files listed in `names`, separated by "|". The files are
 * created in the working directory. To reach the limit files, the fuzzed mountinfo must give "." as
 * the mount point.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/os/cgroup.h"

static const char *const names[] = {
    "cgroup", "mountinfo", "memory.max", "memory.high", "memory.limit_in_bytes", "memory.stat"};

#define NAME_COUNT (sizeof(names) / sizeof(names[0]))

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(int holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char directory[] = "/tmp/metastore-cgroup-fuzz-XXXXXX";
    char *previous = getcwd(NULL, 0);

    require(previous != NULL && mkdtemp(directory) != NULL && chdir(directory) == 0);
    for (size_t i = 0; i < NAME_COUNT; i++) {
        const uint8_t *end = memchr(data, '|', size);
        const size_t len_bytes = end != NULL ? (size_t)(end - data) : size;
        FILE *file = fopen(names[i], "we");

        require(file != NULL && fwrite(data, 1, len_bytes, file) == len_bytes && fclose(file) == 0);
        data += len_bytes + (end != NULL);
        size -= len_bytes + (end != NULL);
    }
    require(ms_cgroup_memory_limit_bytes(".") < UINT64_C(1) << 62);
    for (size_t i = 0; i < NAME_COUNT; i++) {
        require(unlink(names[i]) == 0);
    }
    require(chdir(previous) == 0 && rmdir(directory) == 0);
    free(previous);
    return 0;
}
