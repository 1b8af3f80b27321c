/*
 * The event page: a node's event history in shared memory. The supervisor writes it, and apid reads
 * it. The file `events` in the data directory is a copy of the page.
 *
 * The page is an array of slots in no particular order. Each slot has its own checksum, so a torn
 * write or a corrupt sector loses only the events that it touches. An unused slot is all zeros.
 * The seed of the checksum identifies the format.
 *
 * Memory ordering: none is needed. A reader verifies the checksum of its private copy of a slot.
 */
#ifndef METASTORE_COMMON_STATUS_EVENT_PAGE_H
#define METASTORE_COMMON_STATUS_EVENT_PAGE_H

#include "common/node/event.h"
#include "common/v3/messages.h"

#define MS_EVENT_SLOT_BYTES 512
#define MS_EVENT_SLOTS      1024

struct ms_event_page {
    uint8_t slots[MS_EVENT_SLOTS][MS_EVENT_SLOT_BYTES];
};

/* Memory for the result of a query. */
struct ms_event_list {
    struct ms_node_event events[MS_EVENT_SLOTS];
    struct v3_node_event converted[MS_EVENT_SLOTS];
};

/* Creates an empty page. The caller owns *out_fd. Returns MS_ENOMEM or MS_EIO on failure. */
int ms_event_page_create(int *out_fd, struct ms_err *err);

/* Maps the page, as ms_shm_map() does. The caller keeps fd. */
int ms_event_page_map(int fd, bool writable, struct ms_event_page **out, struct ms_err *err);

/* Unmaps the page. `page` may be NULL. */
void ms_event_page_unmap(struct ms_event_page *page);

/* Encodes a valid event, whose sequence must not be 0. */
void ms_event_slot_encode(const struct ms_node_event *event,
                          uint8_t slot[static MS_EVENT_SLOT_BYTES]);

/*
 * Decodes a slot, which another process may be writing. Returns MS_ENOENT if the slot is unused,
 * and MS_ECORRUPT if it is invalid or half written.
 */
int ms_event_slot_decode(const uint8_t slot[static MS_EVENT_SLOT_BYTES], struct ms_node_event *out);

/*
 * Sets out->events to the events that match `filter`, oldest first, and out->more to true if the
 * filter's limit left out older ones. The result points into `list`. Skips invalid slots.
 */
void ms_event_page_query(const struct ms_event_page *page, const struct ms_event_filter *filter,
                         struct ms_event_list *list, struct v3_events_response *out);

/*
 * Reads the file `events` in the directory dir_fd into *page, and clears the slots that are invalid
 * or that the file lacks. Sets *corrupt_slots to the number of invalid slots. Returns MS_ENOENT if
 * there is no file, and MS_EIO if it cannot be read. `dir` names the directory in messages.
 */
int ms_event_page_load(int dir_fd, const char *dir, struct ms_event_page *page,
                       size_t *corrupt_slots, struct ms_err *err);

#endif
