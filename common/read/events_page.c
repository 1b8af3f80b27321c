#include "common/read/events_page.h"

#include <string.h>

struct encoder {
    struct ms_result_writer *writer;
    uint64_t count;
};

static int write_event(void *ctx, const struct ms_event *event)
{
    const struct ms_kv tombstone = {.key = event->kv.key,
                                    .key_bytes = event->kv.key_bytes,
                                    .mod_revision = event->kv.mod_revision};
    struct encoder *encoder = ctx;

    MS_TRY(ms_result_kv(encoder->writer, event->deleted ? &tombstone : &event->kv));
    encoder->count++;
    if (event->has_prev) {
        MS_TRY(ms_result_kv(encoder->writer, &event->prev));
        encoder->count++;
    }
    return MS_OK;
}

int ms_events_page_write(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                         struct ms_result_writer *writer, enum ms_result_code *code,
                         struct ms_events_page *out)
{
    const struct ms_events_page_header empty = {.count = 0};
    const size_t begin = writer->used;
    struct encoder encoder = {.writer = writer};
    int rc;

    writer->limit = MS_EVENTS_BODY_MAX;
    MS_TRY(ms_result_bytes(writer, (const uint8_t *)&empty, sizeof(empty)));
    rc = ms_events_read(reader, request, write_event, &encoder, out);
    if (rc == MS_OK || rc == MS_ECOMPACTED) {
        const struct ms_events_page_header header = {
            .next_revision = out->next.revision,
            .next_sub = out->next.sub,
            .more = out->more,
            .revision = out->revision,
            .compact_revision = out->compact_revision,
            .applied = out->applied,
            .count = encoder.count,
        };

        memcpy(writer->data + begin, &header, sizeof(header));
        *code = rc == MS_OK ? MS_RESULT_OK : MS_RESULT_COMPACTED;
        return MS_OK;
    }
    return rc;
}

int ms_events_page_read(const uint8_t *body, size_t len_bytes, ms_event_emit *emit, void *ctx,
                        struct ms_events_page *out)
{
    struct ms_events_page_header header;
    struct ms_kv_list list;
    struct ms_kv kv;
    bool has_kv;

    if (len_bytes < sizeof(header)) {
        return MS_ECORRUPT;
    }
    memcpy(&header, body, sizeof(header));
    list = (struct ms_kv_list){.at = body + sizeof(header),
                               .left_bytes = len_bytes - sizeof(header),
                               .count = header.count};
    if (ms_kv_list_check(&list) != MS_OK) {
        return MS_ECORRUPT;
    }
    has_kv = ms_kv_list_next(&list, &kv);
    while (has_kv) {
        struct ms_event event = {.kv = kv, .deleted = kv.version == 0};

        has_kv = ms_kv_list_next(&list, &kv);
        if (has_kv && kv.mod_revision < event.kv.mod_revision) {
            event.has_prev = true;
            event.prev = kv;
            has_kv = ms_kv_list_next(&list, &kv);
        }
        MS_TRY(emit(ctx, &event));
    }
    *out = (struct ms_events_page){
        .next = {.revision = header.next_revision, .sub = header.next_sub},
        .more = header.more != 0,
        .revision = header.revision,
        .compact_revision = header.compact_revision,
        .applied = header.applied,
    };
    return MS_OK;
}
