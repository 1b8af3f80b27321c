/*
 * Tests for the in-use marker, which records in the identity file that the data directory has been
 * used. In particular, writing the marker to a stalled disk must not block the event loop.
 */
#include "supervisor/datadir/in_use_marker.h"

#include <errno.h>
#include <ftw.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <criterion/criterion.h>

#include "common/base/log.h"

/* ---- simulated stalled or failing disk ------------------------------------------------------ */

static pthread_mutex_t disk_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t disk_changed = PTHREAD_COND_INITIALIZER;
static bool disk_stalled;
static bool has_waiter; /* True once a thread is blocked in fsync(). */
static int disk_failures;

/* Overrides fsync() from libc. */
int fsync(int fd)
{
    bool fails;

    (void)pthread_mutex_lock(&disk_lock);
    while (disk_stalled) {
        has_waiter = true;
        (void)pthread_cond_broadcast(&disk_changed);
        (void)pthread_cond_wait(&disk_changed, &disk_lock);
    }
    fails = disk_failures > 0;
    disk_failures -= fails;
    (void)pthread_mutex_unlock(&disk_lock);
    if (fails) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fsync, fd);
}

static void set_stalled(bool stalled)
{
    (void)pthread_mutex_lock(&disk_lock);
    disk_stalled = stalled;
    (void)pthread_cond_broadcast(&disk_changed);
    (void)pthread_mutex_unlock(&disk_lock);
}

static void await_waiter(void)
{
    (void)pthread_mutex_lock(&disk_lock);
    while (!has_waiter) {
        (void)pthread_cond_wait(&disk_changed, &disk_lock);
    }
    (void)pthread_mutex_unlock(&disk_lock);
}

/* ---- fixture --------------------------------------------------------------------------------- */

struct marker_fixture {
    char root[64];
    struct ms_config config;
    struct datadir datadir;
    uv_loop_t loop;
    uv_timer_t timer;
    int ticks;
    struct in_use_marker marker;
};

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *where)
{
    (void)st;
    (void)type;
    (void)where;
    return remove(path);
}

static void fixture_init(struct marker_fixture *f)
{
    memset(f, 0, sizeof(*f));
    ms_log_init("test", MS_LOG_TEXT, MS_LOG_ERROR);
    (void)snprintf(f->root, sizeof(f->root), "/tmp/metastore-use-XXXXXX");
    cr_assert_not_null(mkdtemp(f->root));
    f->config.id = 1;
    (void)snprintf(f->config.node_dir, sizeof(f->config.node_dir), "%s/1", f->root);
    cr_assert_eq(datadir_open(&f->config, &f->datadir, NULL), MS_OK);
    cr_assert_eq(uv_loop_init(&f->loop), 0);
    in_use_marker_init(&f->marker, &f->loop, &f->datadir, &f->config);
}

static void fixture_fini(struct marker_fixture *f)
{
    cr_assert_eq(uv_loop_close(&f->loop), 0);
    datadir_close(&f->datadir);
    (void)nftw(f->root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

/* Returns true if the identity file on disk marks the data directory as used. */
static bool is_marked(const struct marker_fixture *f)
{
    char path[sizeof(f->config.node_dir) + 16];
    char text[512];
    FILE *file;
    size_t len;

    (void)snprintf(path, sizeof(path), "%s/identity", f->config.node_dir);
    file = fopen(path, "r");
    cr_assert_not_null(file);
    len = fread(text, 1, sizeof(text) - 1, file);
    text[len] = '\0';
    (void)fclose(file);
    return strstr(text, "used = yes\n") != NULL;
}

static void on_tick(uv_timer_t *timer)
{
    struct marker_fixture *f = timer->data;

    /* Call in_use_marker_write() again on every tick, as the supervisor does. */
    in_use_marker_write(&f->marker);
    if (++f->ticks == 5) {
        (void)uv_close((uv_handle_t *)timer, NULL);
        set_stalled(false);
    }
}

Test(in_use_marker, stalled_disk_does_not_block_loop)
{
    struct marker_fixture f;

    fixture_init(&f);
    set_stalled(true);
    in_use_marker_write(&f.marker);
    await_waiter();
    cr_assert_eq(uv_timer_init(&f.loop, &f.timer), 0);
    f.timer.data = &f;
    cr_assert_eq(uv_timer_start(&f.timer, on_tick, 1, 1), 0);
    cr_assert_not(f.datadir.was_used, "was_used must not be set before the marker is durable");
    cr_assert_eq(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
    cr_assert_eq(f.ticks, 5);
    cr_assert(f.datadir.was_used);
    cr_assert(is_marked(&f));
    fixture_fini(&f);
}

Test(in_use_marker, failed_write_is_retried)
{
    struct marker_fixture f;

    fixture_init(&f);
    disk_failures = 1;
    in_use_marker_write(&f.marker);
    cr_assert_eq(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
    cr_assert_not(f.datadir.was_used);
    in_use_marker_write(&f.marker);
    cr_assert_eq(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
    cr_assert(f.datadir.was_used);
    cr_assert(is_marked(&f));
    in_use_marker_write(&f.marker);
    cr_assert_not(f.marker.running, "the marker must be written only once");
    fixture_fini(&f);
}

Test(in_use_marker, finish_waits_for_background_write)
{
    struct marker_fixture f;

    fixture_init(&f);
    in_use_marker_write(&f.marker);
    in_use_marker_finish(&f.marker, false);
    cr_assert(f.datadir.was_used);
    cr_assert(is_marked(&f));
    fixture_fini(&f);
}

Test(in_use_marker, finish_writes_nothing_if_not_due)
{
    struct marker_fixture f;

    fixture_init(&f);
    in_use_marker_finish(&f.marker, false);
    cr_assert_not(f.datadir.was_used);
    cr_assert_not(is_marked(&f));
    fixture_fini(&f);
}

Test(in_use_marker, finish_writes_marker_if_due)
{
    struct marker_fixture f;

    fixture_init(&f);
    in_use_marker_finish(&f.marker, true);
    cr_assert(f.datadir.was_used);
    cr_assert(is_marked(&f));
    fixture_fini(&f);
}
