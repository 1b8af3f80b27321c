/*
 * Writes a recognizable value to a cluster, corrupts it in a running member, and awaits the repair.
 */
#ifndef METASTORE_TESTS_SYSTEM_DIVERGENCE_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_DIVERGENCE_FIXTURE_H

#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#include "tests/support/admin.h"
#include "tests/support/files.h"
#include "tests/support/halt.h"
#include "tests/support/http.h"
#include "tests/system/cluster_fixture.h"
#include "tests/system/wait.h"

#define MARKER       "a value that is about to be corrupted"
#define LOG_DETECTED "this member's state differs from the majority's"
#define LOG_REPAIRED "replaced the diverged state"
#define LOG_CORRUPT  "this member's state is corrupt"
#define LOG_CLEARED  "the CORRUPT alarms are cleared"
#define PASSED       "metastore_state_checks_passed_total"
#define LIST_ALARMS  "{\"action\":\"GET\"}"

enum {
    /*
     * A value of this size gets LMDB pages of its own. Later writes do not copy those pages, so the
     * value stays in one place.
     */
    VALUE_BYTES = 8192,
    /*
     * Memory mappings above this size are a sanitizer's shadow memory. The heap must stay below it,
     * even with the 256 MiB of freed memory that AddressSanitizer keeps mapped.
     */
    MAPPING_BYTES_MAX = 1 << 30,
};

static char value[VALUE_BYTES + 1];
static const char *marker = MARKER;
static struct http_response response;

/* Returns the node with array index `at`. */
static inline struct node *node_at(size_t at)
{
    return &cluster.nodes[at].node;
}

/* Sends a request to a member, fills `response`, and returns the HTTP status. */
static inline int request(size_t at, const char *method, const char *path, const char *body)
{
    const struct http_request sent = {.method = method,
                                      .path = path,
                                      .body = body,
                                      .body_bytes = body != NULL ? strlen(body) : 0};
    struct http_client *client = http_client_create(node_at(at)->url);
    int status;

    http_response_fini(&response);
    status = http_send(client, &sent, &response);
    http_client_destroy(client);
    return status;
}

/* Returns the value of a member's metric. */
static inline uint64_t metric(size_t at, const char *name)
{
    char line[128];
    const char *found;

    (void)snprintf(line, sizeof(line), "\n%s ", name);
    cr_assert_eq(request(at, "GET", "/metrics", NULL), 200);
    found = strstr(response.body, line);
    cr_assert_not_null(found, "no metric %s", name);
    return strtoull(found + strlen(line), NULL, 10);
}

/* Returns true if a member serves the intact test value. */
static inline bool has_value(size_t at)
{
    return request(at, "GET", "/precious", NULL) == 200 && strcmp(response.body, value) == 0;
}

/* Returns true if a member responds, and lists an alarm exactly if `wanted` is true. */
static inline bool lists_alarm(size_t at, bool wanted)
{
    return request(at, "POST", "/v3/maintenance/alarm", LIST_ALARMS) == 200 &&
           (strstr(response.body, "CORRUPT") != NULL) == wanted;
}

/*
 * Waits until every member has passed a state check, which compares the members' state hashes.
 * Until a member has passed one, its hash does not count toward a majority if its state came from a
 * snapshot. After this wait, any two members can therefore outvote the third.
 */
static inline void wait_confirmed(void)
{
    for (size_t i = 0; i < NODES; i++) {
        const uint64_t passed = metric(i, PASSED);
        char path[FILES_PATH_BYTES];

        files_path(path, sizeof(path), "%s/state-copied", node_at(i)->node_dir);
        WAIT_FOR(metric(i, PASSED) > passed && !files_exist(path));
    }
}

/* Writes the test value. */
static inline void put_value(void)
{
    memset(value, 'v', VALUE_BYTES);
    memcpy(value, MARKER, strlen(MARKER));
    WAIT_FOR(request(0, "PUT", "/precious", value) / 100 == 2);
    for (size_t i = 0; i < NODES; i++) {
        WAIT_FOR(has_value(i));
    }
}

/*
 * Overwrites the byte after each occurrence of MARKER in a part of a file. Returns the number of
 * occurrences.
 */
static inline size_t flip_range(int fd, off_t from, size_t len_bytes, char byte)
{
    char *bytes = malloc(len_bytes);
    size_t count = 0;

    for (const off_t end = from + (off_t)len_bytes; from < end;) {
        const ssize_t got = pread(fd, bytes, (size_t)(end - from), from);

        for (char *at = bytes; got > 0 && (at = memmem(at, (size_t)(bytes + got - at), marker,
                                                       strlen(marker))) != NULL;
             count++) {
            at += strlen(marker);
            cr_assert_eq(pwrite(fd, &byte, 1, from + (at - bytes)), 1);
        }
        /* A running process can unmap a part of the range. Continue after such a hole. */
        from += got > 0 ? got : sysconf(_SC_PAGESIZE);
    }
    free(bytes);
    return count;
}

/* Corrupts the marker in a member's memory engine. */
static inline void flip_in_lmdb(size_t at, char byte)
{
    char pattern[FILES_PATH_BYTES];
    glob_t found;
    int fd;

    files_path(pattern, sizeof(pattern), "%s/*/epoch-*/data.mdb", node_at(at)->memory_dir);
    cr_assert_eq(glob(pattern, 0, NULL, &found), 0);
    fd = open(found.gl_pathv[found.gl_pathc - 1], O_RDWR | O_CLOEXEC);
    cr_assert_gt(flip_range(fd, 0, (size_t)lseek(fd, 0, SEEK_HOLE), byte), 0);
    (void)close(fd);
    globfree(&found);
}

/*
 * Corrupts the test value in RocksDB's memtable, where no checksum protects it. The cluster must be
 * new, because the first flush moves the value to an SST file.
 */
static inline void flip_in_memtable(size_t at)
{
    const pid_t pid = cluster_worker(&cluster, at, "storaged");
    char path[FILES_PATH_BYTES];
    char line[1024];
    size_t count = 0;
    FILE *maps;
    int fd;

    files_path(path, sizeof(path), "/proc/%d/mem", (int)pid);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        cluster_end();
        cr_skip_test("the memory of another process is not accessible");
    }
    files_path(path, sizeof(path), "/proc/%d/maps", (int)pid);
    maps = fopen(path, "re");
    cr_assert_not_null(maps);
    while (fgets(line, sizeof(line), maps) != NULL) {
        char *end;
        const uint64_t from = strtoull(line, &end, 16);
        const uint64_t to = strtoull(end + 1, &end, 16);

        if (strncmp(end, " rw-p", 5) == 0 && to - from <= MAPPING_BYTES_MAX) {
            count += flip_range(fd, (off_t)from, to - from, 'X');
        }
    }
    (void)fclose(maps);
    (void)close(fd);
    cr_assert_gt(count, 0);
}

/* Waits until a member has detected and repaired its divergence. */
static inline void assert_repaired(size_t at)
{
    char path[FILES_PATH_BYTES];
    char names[2][256];

    WAIT_FOR(node_log_has(node_at(at), LOG_REPAIRED));
    WAIT_FOR(has_value(at));
    wait_confirmed();
    WAIT_FOR(lists_alarm(at % NODES, false)); /* Learners do not list alarms, so ask a voter. */
    files_path(path, sizeof(path), "%s/diverged-state", node_at(at)->node_dir);
    cr_assert_eq(files_list(path, "", names, 2), 1, "the diverged state is kept");
}

#endif
