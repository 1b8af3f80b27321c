/*
 * Fuzzes the text reader, the value parsers, and the options of metastorectl that use them.
 */
#include <stdlib.h>

#include "common/base/text.h"
#include "common/base/value.h"
#include "supervisor/ctl/cli/arguments.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void read_lines(struct ms_bytes text)
{
    for (struct ms_bytes line; ms_text_take_line(&text, &line);) {
        require(ms_bytes_equal(ms_text_trim(line), line));
        require(memchr(line.data, '\n', line.len_bytes) == NULL);
        require(ms_text_unquote(ms_text_strip_comment(line, "#;")).len_bytes <= line.len_bytes);
        (void)ms_text_is_wrapped(line, text);
    }
}

static void parse_values(const char *text)
{
    struct ms_err err;
    uint64_t number;
    uint64_t other;
    bool is_true;

    if (ms_value_parse_number(text, &number)) {
        require(ms_value_parse_size(text, &other) && other == number);
        require(number == 0 || !ms_value_parse_duration(text, &other));
    }
    (void)ms_value_parse_size(text, &other);
    (void)ms_value_parse_duration(text, &other);
    (void)ms_value_parse_bool(text, &is_true);
    for (enum option_id id = 0; id < OPTION_END; id++) {
        const struct option_row *row = options_row(id);

        if (row->max != 0 && arguments_parse_number(row, row->flag, text, &number, &err) == MS_OK) {
            require(number >= row->min && number <= row->max);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ms_bytes text = ms_bytes_of(data, size);
    char *copy = strndup(ms_bytes_chars(text), size);

    require(copy != NULL);
    parse_values(copy);
    read_lines(text);
    if (ms_text_begin(&text, "the input", NULL) == MS_OK) {
        /* A tidied list is never longer than the original. */
        copy[0] = '\0';
        require(ms_text_append_items(text, copy, size + 1));
    }
    free(copy);
    return 0;
}
