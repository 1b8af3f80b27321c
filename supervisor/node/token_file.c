#include "supervisor/node/token_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/clock.h"
#include "common/base/le.h"
#include "common/base/log.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "common/os/work_thread.h"
#include "common/status/token_page.h"

#define CHECKSUM_BYTES  8
#define RECORDS_BYTES   (MS_TOKEN_SLOTS * MS_TOKEN_RECORD_BYTES)
#define STOP_TIMEOUT_MS 1000

struct token_file {
    uv_timer_t timer;
    int dir_fd;
    int page_fd;
    struct ms_token_page *page;
    struct ms_work_thread thread;
    /* The thread owns the remaining fields while it is busy. */
    uint64_t saved_changes;
    bool is_failing;
    uint8_t contents[CHECKSUM_BYTES + RECORDS_BYTES];
};

static void load(struct token_file *file)
{
    const uint8_t *records = file->contents + CHECKSUM_BYTES;
    const int fd = ms_file_open(file->dir_fd, MS_NODE_FILE_TOKENS, O_RDONLY | O_NOFOLLOW);
    ssize_t records_bytes = -1;

    if (fd < 0 && errno == ENOENT) {
        return;
    }
    if (fd >= 0) {
        records_bytes =
            ms_file_read_at(fd, file->contents, sizeof(file->contents), 0) - CHECKSUM_BYTES;
        (void)close(fd);
    }
    if (records_bytes < 0 ||
        ms_le_get_u64(file->contents) != XXH3_64bits(records, (size_t)records_bytes) ||
        !ms_token_page_merge(file->page, records, (size_t)records_bytes)) {
        ms_log(MS_LOG_WARN, "ignoring a corrupt file; some clients may have to log in again",
               MS_F_STR("file", MS_NODE_FILE_TOKENS));
    }
    file->saved_changes = atomic_load(&file->page->changes);
}

static void save(void *ctx)
{
    struct token_file *file = ctx;
    const uint64_t changes = atomic_load(&file->page->changes);
    uint8_t *records = file->contents + CHECKSUM_BYTES;
    size_t cursor = 0;
    const size_t records_bytes =
        ms_token_page_export(file->page, ms_clock_wall_ms(), &cursor, records, RECORDS_BYTES);
    struct ms_err err;

    ms_le_put_u64(file->contents, XXH3_64bits(records, records_bytes));
    if (ms_file_replace(file->dir_fd, MS_NODE_FILE_TOKENS, file->contents,
                        CHECKSUM_BYTES + records_bytes)) {
        file->saved_changes = changes;
        file->is_failing = false;
    } else if (!file->is_failing) {
        (void)ms_err_set(&err, MS_EIO, errno, "cannot write the file " MS_NODE_FILE_TOKENS);
        ms_log_err(MS_LOG_WARN, "clients may have to log in again after a restart", &err);
        file->is_failing = true;
    }
}

static void save_if_changed(struct token_file *file)
{
    (void)ms_work_thread_collect(&file->thread);
    if (!file->thread.busy && file->saved_changes != atomic_load(&file->page->changes)) {
        ms_work_thread_start(&file->thread);
    }
}

static void on_timer(uv_timer_t *timer)
{
    save_if_changed(timer->data);
}

static void release(struct token_file *file)
{
    ms_work_thread_fini(&file->thread);
    ms_token_page_unmap(file->page);
    ms_file_close(file->page_fd);
    free(file);
}

int token_file_create(uv_loop_t *loop, int dir_fd, uint64_t token_ttl_ms, struct token_file **out,
                      struct ms_err *err)
{
    const uint64_t interval_ms = ms_token_margin_ms(token_ttl_ms);
    struct token_file *file = calloc(1, sizeof(*file));
    int rc;

    if (file == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while loading the token page");
    }
    file->dir_fd = dir_fd;
    file->page_fd = -1;
    MS_TRY_GOTO(fail, ms_token_page_create(&file->page_fd, err));
    MS_TRY_GOTO(fail, ms_token_page_map(file->page_fd, &file->page, err));
    MS_TRY_GOTO(fail, ms_work_thread_init_normal_priority(&file->thread, save, file, err));
    load(file);
    (void)uv_timer_init(loop, &file->timer); /* Neither call can fail. */
    (void)uv_timer_start(&file->timer, on_timer, interval_ms, interval_ms);
    file->timer.data = file;
    *out = file;
    return MS_OK;
fail:
    release(file);
    return rc;
}

/* Waits for the thread until `deadline`. */
static void wait_for_thread(struct token_file *file, struct ms_instant deadline)
{
    uint64_t left_ms;

    while (file->thread.busy && (left_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline)) > 0) {
        (void)poll(&(struct pollfd){.fd = file->thread.done_fd, .events = POLLIN}, 1, (int)left_ms);
        (void)ms_work_thread_collect(&file->thread);
    }
}

static void on_closed(uv_handle_t *handle)
{
    struct token_file *file = handle->data;

    /* A thread that is blocked on the disk cannot be joined, and still uses the memory. */
    if (!file->thread.busy) {
        release(file);
    }
}

void token_file_destroy(struct token_file *file)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), STOP_TIMEOUT_MS);

    if (file != NULL) {
        wait_for_thread(file, deadline);
        save_if_changed(file);
        wait_for_thread(file, deadline);
        uv_close((uv_handle_t *)&file->timer, on_closed);
    }
}

int token_file_page_fd(const struct token_file *file)
{
    return file->page_fd;
}
