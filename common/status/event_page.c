#include "common/status/event_page.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <xxhash.h>

#include "common/base/le.h"
#include "common/base/wire.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "common/os/shm.h"
#include "common/status/member_names.h"

#define FORMAT_SEED    UINT64_C(0x31544e455645534d)
#define CHECKSUM_BYTES 8

/*
 * Maximum number of attempts to read a slot. A slot can appear corrupt while the supervisor is
 * writing it.
 */
#define READ_TRIES_MAX 4

int ms_event_page_create(int *out_fd, struct ms_err *err)
{
    return ms_shm_create("metastore-events", sizeof(struct ms_event_page), "", 0, out_fd, err);
}

int ms_event_page_map(int fd, bool writable, struct ms_event_page **out, struct ms_err *err)
{
    void *memory;

    MS_TRY(ms_shm_map(fd, sizeof(**out), writable, &memory, err));
    *out = memory;
    return MS_OK;
}

void ms_event_page_unmap(struct ms_event_page *page)
{
    if (page != NULL) {
        (void)munmap(page, sizeof(*page));
    }
}

static uint64_t checksum_of(const uint8_t *slot)
{
    return XXH3_64bits_withSeed(slot + CHECKSUM_BYTES, MS_EVENT_SLOT_BYTES - CHECKSUM_BYTES,
                                FORMAT_SEED);
}

static void wire_padded_text(struct ms_wire *wire, char *text, size_t capacity_bytes)
{
    const size_t len_bytes = wire->is_reader ? capacity_bytes : strlen(text);

    ms_wire_array(wire, text, len_bytes);
    ms_wire_padding(wire, capacity_bytes - len_bytes);
}

static void wire_slot(struct ms_wire *wire, struct ms_node_event *event)
{
    ms_wire_skip(wire, CHECKSUM_BYTES);
    MS_WIRE_U64(wire, &event->sequence);
    MS_WIRE_U64(wire, &event->node);
    MS_WIRE_U64(wire, &event->time_ms);
    MS_WIRE_U64(wire, &event->last_time_ms);
    MS_WIRE_U64(wire, &event->member);
    MS_WIRE_U64(wire, &event->term);
    MS_WIRE_U64(wire, &event->index);
    MS_WIRE_U64(wire, &event->duration_ms);
    MS_WIRE_U32(wire, &event->count);
    MS_WIRE_U8(wire, &event->kind);
    MS_WIRE_U8(wire, &event->severity);
    ms_wire_padding(wire, 2);
    wire_padded_text(wire, event->cause, sizeof(event->cause));
    wire_padded_text(wire, event->worker, sizeof(event->worker));
    wire_padded_text(wire, event->message, sizeof(event->message));
}

void ms_event_slot_encode(const struct ms_node_event *event,
                          uint8_t slot[static MS_EVENT_SLOT_BYTES])
{
    uint8_t bytes[MS_EVENT_SLOT_BYTES];
    struct ms_wire wire = ms_wire_writer(bytes, sizeof(bytes));
    struct ms_node_event stored = *event;

    stored.count = event->count < UINT32_MAX ? event->count : UINT32_MAX;
    wire_slot(&wire, &stored);
    assert(wire.used_bytes == sizeof(bytes));
    ms_le_put_u64(bytes, checksum_of(bytes));
    memcpy(slot, bytes, sizeof(bytes));
}

int ms_event_slot_decode(const uint8_t slot[static MS_EVENT_SLOT_BYTES], struct ms_node_event *out)
{
    static const uint8_t unused[MS_EVENT_SLOT_BYTES];
    uint8_t bytes[MS_EVENT_SLOT_BYTES];
    struct ms_wire wire;

    memcpy(bytes, slot, sizeof(bytes));
    if (memcmp(bytes, unused, sizeof(bytes)) == 0) {
        return MS_ENOENT;
    }
    if (ms_le_get_u64(bytes) != checksum_of(bytes)) {
        return MS_ECORRUPT;
    }
    wire = ms_wire_reader(bytes, sizeof(bytes));
    wire_slot(&wire, out);
    return out->sequence != 0 && out->sequence <= INT64_MAX && ms_event_is_valid(out) ? MS_OK
                                                                                      : MS_ECORRUPT;
}

static int compare_sequences(const void *one, const void *other)
{
    const uint64_t a = ((const struct ms_node_event *)one)->sequence;
    const uint64_t b = ((const struct ms_node_event *)other)->sequence;

    return (a > b) - (a < b);
}

static struct v3_node_event convert_event(const struct ms_node_event *event)
{
    const size_t skipped_bytes = sizeof("member ") - 1;
    const bool names_member = event->kind == MS_EVENT_MEMBERSHIP && event->member != 0 &&
                              strncmp(event->message, "member ", skipped_bytes) == 0;

    return (struct v3_node_event){
        .sequence = event->sequence,
        .time_ms = event->time_ms,
        .node = event->node,
        .kind = ms_bytes_of_text(ms_event_kind_name(event->kind)),
        .severity = ms_bytes_of_text(ms_event_severity_name(event->severity)),
        .cause = ms_bytes_of_text(event->cause),
        .message = ms_bytes_of_text(event->message),
        .member = event->member,
        .member_name = names_member
                           ? ms_member_name_in(event->message + skipped_bytes, event->member)
                           : MS_BYTES_LITERAL(""),
        .worker = ms_bytes_of_text(event->worker),
        .term = event->term,
        .index = event->index,
        .duration_ms = event->duration_ms,
        .count = event->count,
        .last_time_ms = event->last_time_ms,
    };
}

void ms_event_page_query(const struct ms_event_page *page, const struct ms_event_filter *filter,
                         struct ms_event_list *list, struct v3_events_response *out)
{
    size_t count = 0;

    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        struct ms_node_event *event = &list->events[count];
        int rc = ms_event_slot_decode(page->slots[i], event);

        for (int tries = 1; rc == MS_ECORRUPT && tries < READ_TRIES_MAX; tries++) {
            (void)sched_yield();
            rc = ms_event_slot_decode(page->slots[i], event);
        }
        if (rc == MS_OK && ms_event_filter_matches(filter, event)) {
            count++;
        }
    }
    qsort(list->events, count, sizeof(list->events[0]), compare_sequences);
    out->more = filter->limit != 0 && count > filter->limit;
    out->events.items = list->converted;
    out->events.count = out->more ? filter->limit : count;
    for (size_t i = 0; i < out->events.count; i++) {
        list->converted[i] = convert_event(&list->events[count - out->events.count + i]);
    }
}

int ms_event_page_load(int dir_fd, const char *dir, struct ms_event_page *page,
                       size_t *corrupt_slots, struct ms_err *err)
{
    const int fd = ms_file_open(dir_fd, MS_NODE_FILE_EVENTS, O_RDONLY | O_NOFOLLOW);
    int rc = MS_OK;

    memset(page, 0, sizeof(*page));
    *corrupt_slots = 0;
    if (fd < 0 || ms_file_read_at(fd, page, sizeof(*page), 0) < 0) {
        rc = ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot read %s/%s", dir,
                        MS_NODE_FILE_EVENTS);
    }
    ms_file_close(fd);
    for (size_t i = 0; i < MS_EVENT_SLOTS; i++) {
        struct ms_node_event event;

        if (ms_event_slot_decode(page->slots[i], &event) == MS_ECORRUPT) {
            memset(page->slots[i], 0, sizeof(page->slots[i]));
            (*corrupt_slots)++;
        }
    }
    return rc;
}
