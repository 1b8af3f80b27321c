#include "supervisor/ctl/clients.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/ascii.h"
#include "supervisor/ctl/survey.h"

#define NAME_BYTES 80

/* The texts are printable ASCII. */
struct row {
    char ca[NAME_BYTES];
    char fingerprint[3 * SHA256_DIGEST_LENGTH];
    char name[NAME_BYTES];
    char host[NAME_BYTES];
    uint64_t connections;
    uint64_t last_seen_s;
};

struct listing {
    struct row *rows;
    size_t count;
    size_t capacity;
    bool is_incomplete;
    bool is_out_of_memory;
};

static struct row row_of(const struct v3_certificate_use *use)
{
    struct row row = {.connections = use->connections, .last_seen_s = use->last_seen_s};
    size_t used = 0;

    (void)ms_ascii_copy(row.ca, sizeof(row.ca), use->ca, '?');
    (void)ms_ascii_copy(row.name, sizeof(row.name), use->name, '?');
    (void)ms_ascii_copy(row.host, sizeof(row.host), use->host, '?');
    for (size_t i = 0; i < MIN(use->ca_sha256.len_bytes, SHA256_DIGEST_LENGTH); i++) {
        used += (size_t)snprintf(row.fingerprint + used, sizeof(row.fingerprint) - used, "%s%02X",
                                 i > 0 ? ":" : "", use->ca_sha256.data[i]);
    }
    return row;
}

static uint64_t take(void *ctx, const void *fields)
{
    const struct v3_clients_response *response = fields;
    struct listing *listing = ctx;

    listing->is_incomplete |= response->is_incomplete;
    listing->is_out_of_memory |=
        MS_ARRAY_RESERVE(&listing->rows, &listing->capacity,
                         listing->count + response->clients.count) != MS_OK;
    for (size_t i = 0; i < response->clients.count && !listing->is_out_of_memory; i++) {
        listing->rows[listing->count++] = row_of(&response->clients.items[i]);
    }
    return response->period_ms;
}

static int compare_rows(const void *one, const void *other)
{
    return memcmp(one, other, offsetof(struct row, connections));
}

/* Sorts the rows, and merges those of one client on several members or API workers. */
static void merge(struct listing *listing)
{
    size_t count = 0;

    if (listing->count > 0) {
        qsort(listing->rows, listing->count, sizeof(*listing->rows), compare_rows);
    }
    for (size_t i = 0; i < listing->count; i++) {
        const struct row *row = &listing->rows[i];

        if (count > 0 && compare_rows(&listing->rows[count - 1], row) == 0) {
            struct row *last = &listing->rows[count - 1];

            last->connections += row->connections;
            last->last_seen_s = MAX(last->last_seen_s, row->last_seen_s);
        } else {
            listing->rows[count++] = *row;
        }
    }
    listing->count = count;
}

static json_t *listing_json(const struct listing *listing)
{
    json_t *list = json_array();

    for (size_t i = 0; i < listing->count; i++) {
        const struct row *row = &listing->rows[i];
        char time[MS_CLOCK_TIME_BYTES];

        if (json_array_append_new(
                list, json_pack("{sssssssssoss}", "name", row->name, "host", row->host, "ca",
                                row->ca, "ca_sha256", row->fingerprint, "connections",
                                message_number(row->connections), "last_seen",
                                ms_clock_format_time(row->last_seen_s, time))) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return json_pack("{sosb}", "clients", list, "has_forgotten_clients", listing->is_incomplete);
}

static void print_listing(const struct listing *listing)
{
    for (size_t i = 0; i < listing->count; i++) {
        const struct row *row = &listing->rows[i];
        char time[MS_CLOCK_TIME_BYTES];

        if (i == 0 || strcmp(row->fingerprint, listing->rows[i - 1].fingerprint) != 0) {
            (void)printf("%sCA %s\nSHA-256 %s\n%11s  %-20s  CLIENT\n", i > 0 ? "\n" : "", row->ca,
                         row->fingerprint, "CONNECTIONS", "LAST SEEN");
        }
        (void)printf("%11" PRIu64 "  %-20s  %s@%s\n", row->connections,
                     row->connections > 0 ? "now" : ms_clock_format_time(row->last_seen_s, time),
                     row->name, row->host[0] != '\0' ? row->host : "unix");
    }
    if (listing->count == 0) {
        (void)puts("No client has used a certificate.");
    }
    if (listing->is_incomplete) {
        (void)fputs("warning: a member has seen too many clients, and has forgotten some\n",
                    stderr);
    }
}

int ctl_clients(struct command_context *ctx, struct ms_err *err)
{
    struct listing listing = {0};
    struct survey survey = {.call = V3_CALL_CLIENTS,
                            .request = &(struct v3_clients_request){},
                            .take = take,
                            .ctx = &listing};
    int rc;

    MS_TRY_GOTO(out, survey_run(&survey, ctx, err));
    merge(&listing);
    if (listing.is_out_of_memory) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    } else if (ctx->output.format == OUTPUT_JSON) {
        output_json(&ctx->output, survey_add_json(&survey, listing_json(&listing)));
    } else {
        survey_print(&survey, "Clients");
        print_listing(&listing);
    }
out:
    free(listing.rows);
    return rc;
}
