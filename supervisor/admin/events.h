/*
 * The `events` command: parses its filter, and formats events. The admin socket and metastorectl
 * share this code, so that the output is the same wherever the events come from.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_EVENTS_H
#define METASTORE_SUPERVISOR_ADMIN_EVENTS_H

#include <jansson.h>
#include <stdio.h>

#include "common/status/event_page.h"

#define ADMIN_EVENTS_USAGE "events [--since TIME] [--until TIME] [--kind KINDS] [--limit N]"

/*
 * Parses the options in ADMIN_EVENTS_USAGE from `count` words. Returns MS_EUSAGE, with a message
 * for the user, if they are invalid.
 */
int admin_events_parse(const char *const *words, size_t count, uint64_t now_ms,
                       struct ms_event_filter *out, struct ms_err *err);

/*
 * Writes the events as a table, or as one line of JSON. The events may come from an untrusted
 * source. `unreachable` is a borrowed JSON array of the endpoints that failed, or NULL. It appears
 * only in JSON output. Returns MS_ENOMEM if memory runs out.
 */
int admin_events_render(const struct v3_events_response *events, json_t *unreachable, bool json,
                        FILE *out);

/* Writes the events of a page that match `filter`, like admin_events_render(). */
int admin_events_show(const struct ms_event_page *page, const struct ms_event_filter *filter,
                      bool json, FILE *out);

#endif
