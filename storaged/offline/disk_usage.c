#include "storaged/offline/disk_usage.h"

#include "common/os/file.h"
#include "common/read/size_scan.h"
#include "common/v3/proto.h"
#include "storaged/disk/io.h"
#include "storaged/engine/source.h"

static int write_report(struct ms_usage *usage, int fd, struct ms_err *err)
{
    struct v3_usage_response response = {0};
    struct v3_arena arena;
    uint8_t *encoded = NULL;
    size_t len_bytes = 0;
    int rc = MS_OK;

    v3_arena_init(&arena, MS_READ_BODY_MAX);
    if (ms_usage_report(usage, &arena, &response) == MS_OK) {
        len_bytes = v3_proto.max_encoded_bytes(&v3_usage_response_type, &response);
        encoded = v3_arena_alloc(&arena, len_bytes);
    }
    if (encoded == NULL) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    } else if (!ms_file_write_at(
                   fd, encoded,
                   v3_proto.encode(&v3_usage_response_type, &response, encoded, len_bytes), 0)) {
        rc = DISK_IO_ERROR(err, "cannot write a temporary file");
    }
    v3_arena_fini(&arena);
    return rc;
}

static int measure_page(const struct ms_kv_reader *reader, struct ms_size_cursor *cursor,
                        struct ms_result_writer *page, struct ms_usage *usage)
{
    MS_TRY(ms_size_scan_read(reader, cursor, page));
    return ms_size_scan_add(usage, page->data, page->used, cursor);
}

int disk_usage_write(struct engine *engine, const char *prefix, const struct check_events *events,
                     int fd, struct ms_err *err)
{
    const struct v3_usage_request request = {.prefix = ms_bytes_of_text(prefix),
                                             .limit = MS_USAGE_ROWS_MAX};
    struct engine_source source = {.engine = engine, .err = err};
    const struct ms_kv_reader reader = engine_source(&source);
    struct ms_result_writer page = {0};
    struct ms_size_cursor cursor;
    struct ms_usage usage;
    int rc;

    ms_usage_init(&usage, &request);
    ms_size_scan_begin(&cursor, request.prefix);
    while (cursor.phase != MS_SIZE_DONE) {
        rc = measure_page(&reader, &cursor, &page, &usage);
        events->progress(events->ctx, "measuring", 0, 0);
        if (rc != MS_OK) {
            (void)ms_err_set(err, rc, 0, "cannot measure the keys: %s", ms_status_text(rc));
            goto out;
        }
    }
    rc = write_report(&usage, fd, err);
out:
    ms_result_writer_fini(&page);
    ms_usage_fini(&usage);
    return rc;
}
