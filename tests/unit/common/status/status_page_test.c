/*
 * Tests that a status page read returns either a consistent copy or an error.
 */
#include "common/status/status_page.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/status/metrics.h"
#include "tests/support/timeouts.h"

struct page_fixture {
    int fds[MS_ROLE_COUNT];
    struct ms_status_page *writer;
    struct ms_status_page *reader;
};

static void page_fixture_init(struct page_fixture *f)
{
    struct ms_err err;

    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, f->fds, &f->writer, &err), MS_OK, "%s",
                 err.text);
    cr_assert_eq(ms_status_page_map(MS_ROLE_APID, f->fds, &f->reader, &err), MS_OK, "%s", err.text);
}

static void page_fixture_fini(struct page_fixture *f)
{
    ms_status_page_unmap(f->writer);
    ms_status_page_unmap(f->reader);
    ms_role_page_close(f->fds);
}

Test(status_page, cached_status_follows_every_change)
{
    static struct ms_status_cache cache;
    static struct ms_raft_status status = {.term = 7, .health_expires_ns = 9};
    struct page_fixture f;

    page_fixture_init(&f);
    cr_assert_eq(ms_status_page_current(f.reader, &cache)->term, 0);
    ms_status_page_write(f.writer, &status, true);
    cr_assert_eq(ms_status_page_current(f.reader, &cache)->term, 7);
    cr_assert_eq(ms_status_page_current(f.reader, &cache)->health_expires_ns, 9);
    ms_status_page_expire_health(f.writer);
    cr_assert_eq(ms_status_page_current(f.reader, &cache)->health_expires_ns, 0);
    status.term = 8;
    ms_status_page_write(f.writer, &status, false);
    cr_assert_eq(ms_status_page_current(f.reader, &cache)->term, 8);
    page_fixture_fini(&f);
}

Test(status_page, new_page_is_empty)
{
    struct page_fixture f;
    struct ms_raft_status status;

    page_fixture_init(&f);
    cr_assert_eq(ms_status_page_read(f.reader, true, &status), MS_OK);
    cr_assert_eq(status.role, MS_RAFT_NONE);
    cr_assert_eq(status.leader, 0);
    cr_assert_eq(status.member_count, 0);
    cr_assert_eq(ms_status_page_commit(f.reader), 0);
    page_fixture_fini(&f);
}

Test(status_page, a_write_is_read_with_and_without_members)
{
    struct page_fixture f;
    struct ms_raft_status in = {.self = 1, .leader = 2, .term = 3, .commit = 4, .member_count = 1};
    struct ms_raft_status out;

    page_fixture_init(&f);
    in.members[0].id = 9;
    (void)strcpy(in.members[0].peer_url, "http://h:1");
    ms_status_page_write(f.writer, &in, true);
    cr_assert_eq(ms_status_page_read(f.reader, true, &out), MS_OK);
    cr_assert_eq(memcmp(&in, &out, offsetof(struct ms_raft_status, members[1])), 0);

    memset(&out, 0, sizeof(out));
    cr_assert_eq(ms_status_page_read(f.reader, false, &out), MS_OK);
    cr_assert_eq(out.term, 3);
    cr_assert_eq(out.members[0].id, 0, "members must not be copied unless requested");
    page_fixture_fini(&f);
}

Test(status_page, a_reader_does_not_trust_the_member_list)
{
    struct page_fixture f;
    struct ms_raft_status status;

    page_fixture_init(&f);
    memset(&status, 'x', sizeof(status));
    ms_status_page_write(f.writer, &status, true);
    cr_assert_eq(ms_status_page_read(f.reader, true, &status), MS_OK);
    cr_assert_eq(status.member_count, MS_STATUS_MEMBERS_MAX);
    for (size_t i = 0; i < MS_STATUS_MEMBERS_MAX; i++) {
        cr_assert_lt(strnlen(status.members[i].peer_url, MS_PEER_URL_BYTES), MS_PEER_URL_BYTES);
        cr_assert_lt(strnlen(status.members[i].client_urls, MS_CLIENT_URLS_BYTES),
                     MS_CLIENT_URLS_BYTES);
    }
    page_fixture_fini(&f);
}

Test(status_page, commit_update_keeps_the_members)
{
    struct page_fixture f;
    struct ms_raft_status in = {.commit = 4, .member_count = 1};
    struct ms_raft_status out;

    page_fixture_init(&f);
    in.members[0].id = 9;
    ms_status_page_write(f.writer, &in, true);
    in.commit = 5;
    in.members[0].id = 77;
    ms_status_page_write(f.writer, &in, false);
    cr_assert_eq(ms_status_page_read(f.reader, true, &out), MS_OK);
    cr_assert_eq(out.commit, 5);
    cr_assert_eq(out.members[0].id, 9);
    page_fixture_fini(&f);
}

Test(status_page, commit_index_never_decreases)
{
    struct page_fixture f;
    struct ms_raft_status status = {.commit = 10};

    page_fixture_init(&f);
    ms_status_page_write(f.writer, &status, false);
    status.commit = 8; /* A restarted raftd might report a lower commit index. */
    ms_status_page_write(f.writer, &status, false);
    cr_assert_eq(ms_status_page_commit(f.reader), 10);
    page_fixture_fini(&f);
}

static void exit_on_fault(int signal_number)
{
    _exit(signal_number);
}

/* Runs a writer that dies during a write, because it cannot read the second member of `status`. */
static void die_during_write(struct ms_status_page *page, const struct ms_raft_status *status)
{
    const size_t readable_bytes = offsetof(struct ms_raft_status, members[1]);
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *memory =
        mmap(NULL, page_bytes + sizeof(*status), PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    void *partial;
    int wait_status;
    pid_t child;

    cr_assert_neq(memory, MAP_FAILED);
    cr_assert_leq(readable_bytes, page_bytes);
    cr_assert_eq(mprotect(memory, page_bytes, PROT_READ | PROT_WRITE), 0);
    partial = memcpy(memory + page_bytes - readable_bytes, status, readable_bytes);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        (void)signal(SIGSEGV, exit_on_fault);
        ms_status_page_write(page, partial, true);
        _exit(0);
    }
    cr_assert_eq(waitpid(child, &wait_status, 0), child);
    cr_assert(WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == SIGSEGV);
    (void)munmap(memory, page_bytes + sizeof(*status));
}

Test(status_page, interrupted_write_leaves_the_previous_status)
{
    static struct ms_status_cache cache;
    static struct ms_raft_status in = {.health_expires_ns = 9, .member_count = 2};
    static struct ms_raft_status out;
    struct page_fixture f;

    page_fixture_init(&f);
    for (uint64_t term = 1; term <= 4; term++) {
        /* Each round is a restarted writer. The rounds interrupt the two copies in turn. */
        in.term = in.members[0].id = in.members[1].id = term;
        ms_status_page_write(f.writer, &in, true);
        ms_status_page_write(f.writer, &in, false);

        in.term = in.members[0].id = 99;
        die_during_write(f.writer, &in);
        cr_assert_eq(ms_status_page_read(f.reader, true, &out), MS_OK);
        cr_assert_eq(out.term, term);
        cr_assert_eq(out.members[0].id, term);
        cr_assert_eq(out.members[1].id, term);
        cr_assert_eq(ms_status_page_current(f.reader, &cache)->health_expires_ns, 9);

        ms_status_page_expire_health(f.writer);
        cr_assert_eq(ms_status_page_current(f.reader, &cache)->health_expires_ns, 0);
        cr_assert_eq(ms_status_page_current(f.reader, &cache)->term, term);
    }
    page_fixture_fini(&f);
}

Test(status_page, invalid_member_count_is_clamped)
{
    struct page_fixture f;
    struct ms_raft_status in = {.member_count = 1000000};
    struct ms_raft_status out;

    page_fixture_init(&f);
    ms_status_page_write(f.writer, &in, true);
    cr_assert_eq(ms_status_page_read(f.reader, true, &out), MS_OK);
    cr_assert_eq(out.member_count, MS_STATUS_MEMBERS_MAX);
    page_fixture_fini(&f);
}

Test(status_page, map_rejects_other_memory)
{
    struct ms_metrics_page *metrics;
    struct ms_status_page *page;
    int fds[MS_ROLE_COUNT];

    cr_assert_eq(ms_metrics_page_create(fds, &metrics, NULL), MS_OK);
    cr_assert_eq(ms_status_page_map(MS_ROLE_APID, fds, &page, NULL), MS_ECORRUPT);
    ms_metrics_page_unmap(metrics);
    ms_role_page_close(fds);

    cr_assert_eq(ms_status_page_create(MS_ROLE_SUPERVISOR, fds, &page, NULL), MS_OK);
    ms_status_page_unmap(page);
    (void)close(fds[MS_ROLE_RAFTD]);
    fds[MS_ROLE_RAFTD] = memfd_create("other", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    cr_assert_eq(ms_status_page_map(MS_ROLE_APID, fds, &page, NULL), MS_ECORRUPT);
    ms_role_page_close(fds);
}

Test(status_page, a_role_can_write_only_its_own_part)
{
    struct page_fixture f;

    page_fixture_init(&f);
    for (enum ms_role writer = 0; writer < MS_ROLE_COUNT; writer++) {
        struct ms_status_page *page;

        cr_assert_eq(ms_status_page_map(writer, f.fds, &page, NULL), MS_OK);
        void *const parts[MS_ROLE_COUNT] = {[MS_ROLE_SUPERVISOR] = &page->supervisor,
                                            [MS_ROLE_RAFTD] = &page->raftd,
                                            [MS_ROLE_STORAGED] = &page->storaged,
                                            [MS_ROLE_APID] = page->apids};

        for (enum ms_role role = 0; role < MS_ROLE_COUNT; role++) {
            cr_assert_eq(mprotect(parts[role], 1, PROT_READ | PROT_WRITE) == 0, role == writer);
        }
        ms_status_page_unmap(page);
    }
    page_fixture_fini(&f);
}

Test(status_page, an_invalid_outage_from_apid_is_ignored)
{
    struct page_fixture f;

    page_fixture_init(&f);
    ms_status_set(&f.writer->apids[0].outage, MS_OUTAGE_LAGGING);
    cr_assert_eq(ms_status_page_outage(f.reader), MS_OUTAGE_LAGGING);
    ms_status_set(&f.writer->apids[0].outage, MS_OUTAGE_COUNT);
    cr_assert_eq(ms_status_page_outage(f.reader), MS_OUTAGE_NONE);
    page_fixture_fini(&f);
}

Test(status_page, the_local_hold_is_the_lowest_of_all_apids)
{
    struct page_fixture f;

    page_fixture_init(&f);
    ms_status_set_hold(&f.writer->raftd.peer_hold, 10);
    cr_assert_eq(ms_status_page_local_hold(f.reader), UINT64_MAX);
    ms_status_set_hold(&f.writer->apids[0].hold, 30);
    ms_status_set_hold(&f.writer->apids[MS_API_WORKERS_MAX - 1].hold, 20);
    cr_assert_eq(ms_status_page_local_hold(f.reader), 20);
    page_fixture_fini(&f);
}

#define MEMBERS 5

/*
 * A child process writes continuously, with the same value in every field. No read may mix two
 * writes.
 */
Test(status_page, concurrent_reads_are_consistent)
{
    struct page_fixture f;
    struct ms_instant began = ms_clock_now();
    uint64_t reads = 0;
    pid_t child;

    page_fixture_init(&f);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        struct ms_raft_status in = {.member_count = MEMBERS};

        for (uint64_t i = 1;; i++) {
            in.self = in.leader = in.term = in.commit = in.first_index = in.last_index = i;
            in.members[MEMBERS - 1].id = i;
            ms_status_page_write(f.writer, &in, true);
        }
    }
    while (ms_clock_elapsed_ms(began, ms_clock_now()) < (reads > 0 ? 200 : TEST_TIMEOUT_MS)) {
        struct ms_raft_status out;

        if (ms_status_page_read(f.reader, true, &out) != MS_OK || out.member_count == 0) {
            continue; /* The child wrote during every try, or has not written yet. */
        }
        reads++;
        cr_assert_eq(out.self, out.last_index);
        cr_assert_eq(out.self, out.term);
        cr_assert_eq(out.self, out.members[MEMBERS - 1].id);
        cr_assert_leq(out.commit, ms_status_page_commit(f.reader));
    }
    (void)kill(child, SIGKILL);
    (void)waitpid(child, NULL, 0);
    cr_assert_gt(reads, 0);
    page_fixture_fini(&f);
}
