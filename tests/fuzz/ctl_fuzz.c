/*
 * What metastorectl reads: answers of any server, exports, transactions. None of it does harm, and
 * any bytes come back as they were from the forms that they are printed in.
 */
#include <assert.h>
#include <stdlib.h>

#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/record.h"
#include "supervisor/ctl/keys/script.h"
#include "supervisor/ctl/keys/word.h"

#define LINE_BYTES_MAX 2048
#define CHUNK_BYTES    7

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_line(struct bytes line)
{
    struct records records = {0};
    struct record record;
    struct ms_err err;
    json_t *response;
    uint64_t ttl_s;

    if (message_parse(line, &response, &err) == MS_OK) {
        (void)records_decode(&records, response, &err);
        (void)records_decode(&records, message_response(response, 0, "response_range"), &err);
        records_fini(&records);
        json_decref(response);
    } else {
        assert(quote_is_text(bytes_of(err.text)));
    }
    if (record_parse(line, &record, &ttl_s, &err) == MS_OK) {
        record_fini(&record);
    }
}

static void read_in_chunks(struct bytes input)
{
    struct spool spool = {.limit_bytes = LINE_BYTES_MAX};
    int rc = MS_OK;

    for (size_t at = 0; rc == MS_OK && at < input.len_bytes; at += CHUNK_BYTES) {
        const size_t left = input.len_bytes - at;
        struct bytes line;

        rc = spool_add(
            &spool, (struct bytes){input.data + at, left < CHUNK_BYTES ? left : CHUNK_BYTES}, NULL);
        while (spool_take_line(&spool, &line)) {
            read_line(line);
        }
    }
    read_line(spool_take_rest(&spool));
    spool_fini(&spool);
}

static void through_a_word(struct bytes input)
{
    struct bytes line;
    struct bytes back;
    char *text;
    char *buf;
    FILE *out = open_memstream(&text, &line.len_bytes);

    (void)quote_print(out, input);
    (void)fclose(out);
    line.data = text;
    buf = malloc(line.len_bytes);
    if (!quote_is_text(line) || quote_next_token(&line, buf, &back) != MS_OK ||
        bytes_compare(input, back) != 0) {
        abort();
    }
    free(buf);
    free(text);
}

static void through_an_export(struct bytes input)
{
    json_t *json = record_to_json(&(struct record){.key = bytes_of("k"), .value = input}, true);
    char *line = json_dumps(json, JSON_COMPACT);
    struct record back;
    uint64_t ttl_s;

    if (record_parse(bytes_of(line), &back, &ttl_s, NULL) != MS_OK ||
        bytes_compare(input, back.value) != 0) {
        abort();
    }
    record_fini(&back);
    free(line);
    json_decref(json);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {(const char *)data, size};
    json_t *request;

    read_in_chunks(input);
    through_a_word(input);
    through_an_export(input);
    if (script_parse(input, &request, NULL) == MS_OK) {
        json_decref(request);
    }
    return 0;
}
