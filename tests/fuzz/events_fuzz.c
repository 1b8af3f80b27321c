/*
 * Fuzzes the inputs of the event history: a worker's event, a slot of the file, and a peer's report
 * of a leader change. An accepted event must survive a round trip through a slot, and must be
 * printed as one line.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "raftd/leader/change.h"
#include "supervisor/admin/events.h"
#include "supervisor/events/history.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_output(const struct ms_event_page *page, bool json)
{
    static const struct ms_event_filter newest = {.limit = 1};
    char *text = NULL;
    size_t len_bytes = 0;
    size_t lines = 0;
    FILE *out = open_memstream(&text, &len_bytes);

    if (out == NULL || admin_events_show(page, &newest, json, out) != MS_OK || fclose(out) != 0) {
        abort();
    }
    for (size_t i = 0; i < len_bytes; i++) {
        lines += text[i] < ' ';
    }
    if (lines != (json ? 1 : 2)) {
        abort();
    }
    free(text);
}

static void fuzz_event(const uint8_t *data, size_t size)
{
    static struct ms_event_page page;
    static struct event_history history = {.page = &page};
    struct ms_node_event event = {0};
    struct ms_node_event decoded;
    size_t slot;

    memcpy(&event, data, MIN(size, sizeof(event)));
    if (!event_history_permits(MS_ROLE_RAFTD, &event) &&
        !event_history_permits(MS_ROLE_STORAGED, &event)) {
        return;
    }
    (void)event_history_add(&history, &event, event.time_ms, &slot);
    if (ms_event_slot_decode(page.slots[slot], &decoded) != MS_OK ||
        strcmp(decoded.message, history.events[slot].message) != 0) {
        abort();
    }
    check_output(&page, size % 2 == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t slot[MS_EVENT_SLOT_BYTES] = {0};
    char why[LEADER_CHANGE_TEXT_BYTES];
    struct leader_change change;
    struct ms_node_event event;

    fuzz_event(data, size);
    memcpy(slot, data, MIN(size, sizeof(slot)));
    if (ms_event_slot_decode(slot, &event) == MS_OK && !ms_event_is_valid(&event)) {
        abort();
    }
    if (leader_change_decode(data, size, &change) == MS_OK) {
        leader_change_explain(&change, why);
    }
    return 0;
}
