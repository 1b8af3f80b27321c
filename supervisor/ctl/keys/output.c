#include "supervisor/ctl/keys/output.h"

#include <errno.h>
#include <inttypes.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/kv/kubernetes.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/keys/quote.h"

#define KEY_WIDTH_MAX  60
#define CELL_BYTES_MAX 60 /* Maximum number of value bytes shown in a table. */

#define SUMMARY_BYTES_MAX 200 /* The same for the summary of an object of Kubernetes. */

#define BOLD  "\033[1m"
#define FAINT "\033[2m"
#define RED   "\033[31m"
#define GREEN "\033[32m"
#define PLAIN "\033[0m"

void output_init(struct output *output, enum output_format format)
{
    const bool is_terminal = isatty(STDOUT_FILENO) == 1;
    const char *no_color = getenv("NO_COLOR");
    const char *term = getenv("TERM");
    const bool wants_plain =
        (no_color != NULL && no_color[0] != '\0') || (term != NULL && strcmp(term, "dumb") == 0);

    /* Ignore a failure of setlocale(). At worst, table columns are misaligned. */
    (void)setlocale(LC_CTYPE, "C.UTF-8");
    *output = (struct output){.format = format,
                              .is_terminal = is_terminal,
                              .has_colors = is_terminal && !wants_plain,
                              .key_width = strlen("KEY")};
}

static const char *color(const struct output *output, const char *sequence)
{
    return output->has_colors ? sequence : "";
}

static void print_bytes(struct ms_bytes bytes, const char *end)
{
    (void)fwrite(ms_bytes_chars(bytes), 1, bytes.len_bytes, stdout);
    (void)fputs(end, stdout);
}

/* Prints the value column, truncated to CELL_BYTES_MAX. */
static void print_cell(const struct output *output, struct ms_bytes value)
{
    struct ms_bytes shown = {value.data, MIN(value.len_bytes, CELL_BYTES_MAX)};
    char summary[SUMMARY_BYTES_MAX];
    const size_t summary_bytes = ms_kubernetes_summarize(value, summary, sizeof(summary));

    if (summary_bytes > 0) {
        (void)printf("  %.*s", (int)summary_bytes, summary);
        return;
    }
    if (shown.len_bytes < value.len_bytes && quote_is_text(value)) {
        while (!quote_is_text(shown)) {
            shown.len_bytes--; /* Do not cut in the middle of a UTF-8 character. */
        }
    }
    (void)fputs("  ", stdout);
    (void)quote_print(stdout, shown);
    if (shown.len_bytes < value.len_bytes) {
        (void)printf("%s ... (%zu bytes)%s", color(output, FAINT), value.len_bytes,
                     color(output, PLAIN));
    }
}

void output_json(struct output *output, json_t *value)
{
    output->has_failed |= ctl_json_print(value) < 0;
    json_decref(value);
}

void output_fields(struct output *output, json_t *fields)
{
    const char *separator = "";

    if (output->format == OUTPUT_JSON || fields == NULL) {
        output_json(output, fields);
        return;
    }
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        const json_t *field = json_object_iter_value(at);

        if (output->format == OUTPUT_TABLE) {
            (void)printf("%s%s ", separator, json_object_iter_key(at));
        }
        if (json_is_string(field)) {
            (void)fputs(json_string_value(field), stdout);
        } else {
            (void)printf("%" JSON_INTEGER_FORMAT, json_integer_value(field));
        }
        if (output->format == OUTPUT_RAW) {
            break;
        }
        separator = ", ";
    }
    (void)putchar('\n');
    json_decref(fields);
}

/* Prints an object of Kubernetes as text. Returns false if the value is something else. */
static bool print_object(struct output *output, struct ms_bytes value)
{
    const size_t capacity_bytes = MS_KUBERNETES_TEXT_BYTES(value.len_bytes);
    char *text;
    size_t len_bytes;

    if (!ms_kubernetes_is_object(value)) {
        return false;
    }
    text = malloc(capacity_bytes);
    if (text == NULL) {
        output->has_failed = true;
        return true;
    }
    len_bytes = ms_kubernetes_describe(value, text, capacity_bytes);
    print_bytes(ms_bytes_of(text, len_bytes),
                len_bytes > 0 && text[len_bytes - 1] != '\n' ? "\n" : "");
    free(text);
    return len_bytes > 0;
}

void output_value(struct output *output, const struct record *record)
{
    const struct ms_bytes value = record->value;
    const bool ends_line = value.len_bytes > 0 && value.data[value.len_bytes - 1] == '\n';

    switch (output->format) {
    case OUTPUT_JSON:
        output_json(output, record_to_json(record, true));
        break;
    case OUTPUT_RAW:
        print_bytes(value, "");
        break;
    case OUTPUT_TABLE:
        if ((output->is_terminal || output->is_chosen) && print_object(output, value)) {
            break;
        }
        if (output->is_terminal && !quote_is_text(value)) {
            (void)quote_print(stdout, value);
            (void)putchar('\n');
        } else {
            print_bytes(value, ends_line ? "" : "\n");
        }
        break;
    }
}

void output_fit(struct output *output, const struct records *rows)
{
    for (size_t i = 0; output->format == OUTPUT_TABLE && i < rows->count; i++) {
        const size_t width = quote_print(NULL, rows->at[i].key);

        if (width <= KEY_WIDTH_MAX) {
            output->key_width = MAX(output->key_width, width);
        }
    }
}

static void print_table_row(struct output *output, const struct record *record, bool with_value)
{
    size_t width;

    if (!output->has_heading) {
        (void)printf("%s%-*s  REVISION%s%s\n", color(output, BOLD), (int)output->key_width, "KEY",
                     with_value ? "  VALUE" : "", color(output, PLAIN));
        output->has_heading = true;
    }
    width = quote_print(stdout, record->key);
    (void)printf("%*s  %8" PRIu64, (int)(output->key_width - MIN(width, output->key_width)), "",
                 record->mod_revision);
    if (with_value) {
        print_cell(output, record->value);
    }
    (void)putchar('\n');
}

void output_row(struct output *output, const struct record *record, bool with_value)
{
    switch (output->format) {
    case OUTPUT_JSON:
        output_json(output, record_to_json(record, with_value));
        break;
    case OUTPUT_RAW:
        print_bytes(record->key, "\n");
        break;
    case OUTPUT_TABLE:
        print_table_row(output, record, with_value);
        break;
    }
}

static void print_change(const struct output *output, const char *verb, const struct record *change)
{
    (void)printf("%s%-6s%s  ", color(output, change->is_deletion ? RED : GREEN), verb,
                 color(output, PLAIN));
    (void)quote_print(stdout, change->key);
    if (!change->is_deletion) {
        print_cell(output, change->value);
    }
}

void output_change(struct output *output, const struct record *change, const char *time)
{
    const bool is_put = !change->is_deletion;
    const bool has_time = time != NULL && time[0] != '\0';
    const char *event = is_put ? "put" : "delete";
    json_t *object;

    switch (output->format) {
    case OUTPUT_JSON:
        object = message_with(record_to_json(change, is_put), "event", json_string(event));
        output_json(output, has_time ? message_with(object, "time", json_string(time)) : object);
        break;
    case OUTPUT_RAW:
        print_bytes(change->value, "\n");
        break;
    case OUTPUT_TABLE:
        (void)printf("%8" PRIu64 "  ", change->mod_revision);
        if (time != NULL) {
            (void)printf("%-20s  ", has_time ? time : "-");
        }
        print_change(output, event, change);
        (void)putchar('\n');
        break;
    }
}

void output_action(struct output *output, const char *action, const struct record *write,
                   bool has_lost_lease, bool has_changed)
{
    if (output->format == OUTPUT_JSON) {
        json_t *object =
            message_with(record_to_json(write, !write->is_deletion), "action", json_string(action));

        if (has_changed) {
            object = message_with(object, "has_newer_change", json_true());
        }
        output_json(output,
                    has_lost_lease ? message_with(object, "lease_ended", json_true()) : object);
    } else if (output->format == OUTPUT_TABLE) {
        print_change(output, action, write);
        if (write->lease != 0) {
            (void)printf("  (lease %016" PRIx64 ")", write->lease);
        }
        (void)puts(has_changed      ? "  (it has a newer change)"
                   : has_lost_lease ? "  (its lease has ended)"
                                    : "");
    }
}

int output_check(const struct output *output, struct ms_err *err)
{
    return output->has_failed || ferror(stdout)
               ? ms_err_set(err, MS_EIO, errno, "cannot write the output")
               : MS_OK;
}

int output_flush(struct output *output, struct ms_err *err)
{
    output->has_failed |= fflush(stdout) != 0;
    return output_check(output, err);
}
