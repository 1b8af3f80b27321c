/*
 * Fuzzes metastorectl's parsers for server responses, exports, patterns and transactions. Also
 * checks that arbitrary bytes survive a round trip through quoting and through the export format.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/kv/tenant.h"
#include "supervisor/ctl/client/buffer.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/record.h"
#include "supervisor/ctl/copy/etcd_http.h"
#include "supervisor/ctl/keys/quote.h"
#include "supervisor/ctl/keys/selection.h"
#include "supervisor/ctl/keys/txn_parser.h"
#include "supervisor/ctl/tenants/file.h"

#define LINE_BYTES_MAX 2048
#define CHUNK_BYTES    7

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_response(struct ms_bytes encoded)
{
    struct message message = {0};
    struct records records = {0};
    struct message copy = {0};
    struct ms_err err;

    if (message_decode(&message, &v3_range_response_type, encoded, &err) == MS_OK) {
        (void)records_of_range(&records, message.fields, &err);
    }
    if (message_decode(&message, &v3_txn_response_type, encoded, &err) == MS_OK) {
        (void)records_of_range(&records, message_txn_range(message.fields, 0), &err);
    }
    if (message_decode(&message, &v3_auth_role_get_response_type, encoded, &err) == MS_OK &&
        message_copy(&copy, &message, &err) != MS_OK) {
        abort();
    }
    message_fini(&copy);
    records_fini(&records);
    message_fini(&message);
}

static void read_line(struct ms_bytes line)
{
    char text[LINE_BYTES_MAX / 8];
    struct record_line parsed;
    struct ms_err err;

    message_unescape(line, text, sizeof(text));
    (void)message_status(line.len_bytes % 17, text, &err);
    assert(quote_is_text(ms_bytes_of_text(err.text)));
    (void)message_parse_cancel(line, &err);
    assert(quote_is_text(ms_bytes_of_text(err.text)));
    if (record_parse(line, &parsed, &err) == MS_OK) {
        record_fini(&parsed.record);
    }
}

static void read_in_chunks(struct ms_bytes input)
{
    struct buffer buffer = {.limit_bytes = LINE_BYTES_MAX};
    int rc = MS_OK;

    for (size_t at = 0; rc == MS_OK && at < input.len_bytes; at += CHUNK_BYTES) {
        const size_t left = input.len_bytes - at;
        struct ms_bytes line;

        rc = buffer_add(
            &buffer, ms_bytes_of(input.data + at, left < CHUNK_BYTES ? left : CHUNK_BYTES), NULL);
        while (buffer_take_frame(&buffer, &line)) {
            read_response(line);
        }
        while (buffer_take_line(&buffer, &line)) {
            read_line(line);
        }
    }
    read_line(buffer_take_rest(&buffer));
    buffer_fini(&buffer);
}

static void round_trip_quoting(struct ms_bytes input)
{
    struct ms_bytes line;
    struct ms_bytes decoded;
    char *text;
    char *buf;
    FILE *out = open_memstream(&text, &line.len_bytes);

    (void)quote_print(out, input);
    (void)fclose(out);
    line.data = (const uint8_t *)text;
    buf = malloc(line.len_bytes);
    if (!quote_is_text(line) || quote_next_token(&line, buf, &decoded) != MS_OK ||
        !ms_bytes_equal(input, decoded)) {
        abort();
    }
    free(buf);
    free(text);
}

static void round_trip_export(struct ms_bytes input)
{
    json_t *json =
        record_to_json(&(struct record){.key = ms_bytes_of_text("k"), .value = input}, true);
    char *line = json_dumps(json, JSON_COMPACT);
    struct record_line decoded;

    if (record_parse(ms_bytes_of_text(line), &decoded, NULL) != MS_OK ||
        !ms_bytes_equal(input, decoded.record.value)) {
        abort();
    }
    record_fini(&decoded.record);
    free(line);
    json_decref(json);
}

static void read_metrics(struct ms_bytes input)
{
    char *text = strndup(ms_bytes_chars(input), input.len_bytes);

    (void)etcd_http_find_metric(text, 1, "etcd_debugging_auth_revision");
    free(text);
}

/* The first line is a pattern or a prefix, and the rest is a key or a value. */
static void select_key(struct ms_bytes input)
{
    const struct ms_bytes line = ms_bytes_split(&input, '\n');
    char *text = strndup(ms_bytes_chars(line), line.len_bytes);
    struct selection selection;

    if (selection_of_patterns(&selection, &text, 1, NULL) != MS_OK ||
        !selection_has(&selection, ms_bytes_of_text(text))) {
        abort();
    }
    (void)selection_has(&selection, input);
    (void)selection_is_terminating(&selection,
                                   &(struct record){.key = ms_bytes_of_text(text), .value = input});
    selection_fini(&selection);
    if (selection_of_namespace(&selection, text, "a", NULL) == MS_OK) {
        (void)selection_has(&selection, input);
        (void)selection_awaits_deletion(&selection, &(struct record){.key = line, .value = input});
    }
    selection_fini(&selection);
    free(text);
}

static void read_tenant(struct ms_bytes input)
{
    struct tenant_file file = {0};
    struct ms_err err;
    int rc = MS_OK;

    while (rc == MS_OK && input.len_bytes > 0) {
        rc = tenant_file_add_line(&file, ms_bytes_split(&input, '\n'), &err);
    }
    if (rc == MS_OK && tenant_file_finish(&file, &err) == MS_OK) {
        assert(ms_tenant_prefix_is_valid(file.tenant->prefix));
    }
    tenant_file_fini(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ms_bytes input = {data, size};
    struct message request = {0};

    read_response(input);
    read_in_chunks(input);
    read_metrics(input);
    read_tenant(input);
    select_key(input);
    round_trip_quoting(input);
    round_trip_export(input);
    (void)txn_parser_parse(input, &request, NULL);
    message_fini(&request);
    return 0;
}
