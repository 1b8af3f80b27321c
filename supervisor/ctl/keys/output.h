/*
 * Prints the results of data commands (the commands that use the etcd API) in table, JSON or raw
 * format.
 *
 * The print functions return no status. As with stdio, a failure is remembered, and output_check()
 * reports that failure.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_OUTPUT_H
#define METASTORE_SUPERVISOR_CTL_KEYS_OUTPUT_H

#include "supervisor/ctl/client/record.h"

/* The order of these values must match the order of the choices listed for --output. */
enum output_format {
    OUTPUT_TABLE,
    OUTPUT_JSON,
    OUTPUT_RAW,
};

struct output {
    enum output_format format;
    bool is_chosen; /* The command line names the format. */
    bool is_terminal;
    bool has_colors;
    bool has_failed;
    bool has_heading;
    size_t key_width;
};

/* Initializes *output, and enables colors if standard output is a terminal that allows colors. */
void output_init(struct output *output, enum output_format format);

/*
 * Prints `value` as one line of JSON, regardless of the output format. Takes ownership of `value`.
 */
void output_json(struct output *output, json_t *value);

/*
 * Prints a JSON object whose members are integers or printable strings. The raw format prints only
 * the first member's value. Takes ownership of `fields`.
 */
void output_fields(struct output *output, json_t *fields);

/* Prints the value of a key. The raw format prints only the value's bytes. */
void output_value(struct output *output, const struct record *record);

/* Widens the table's key column to fit the keys in `rows`. */
void output_fit(struct output *output, const struct records *rows);

/* Prints one row of a key listing. The raw format prints the key and a newline. */
void output_row(struct output *output, const struct record *record, bool with_value);

/*
 * Prints a put or delete event. `time` is empty if it is unknown, and NULL for a listing without
 * times. The raw format prints the value and a newline.
 */
void output_change(struct output *output, const struct record *change, const char *time);

/*
 * Prints a planned write with the name of its action. has_lost_lease is true if the version to be
 * written had a lease that has ended, and has_changed if the key has a newer change that stays. The
 * raw format prints nothing.
 */
void output_action(struct output *output, const char *action, const struct record *write,
                   bool has_lost_lease, bool has_changed);

/* Returns MS_EIO if any earlier output failed. */
int output_check(const struct output *output, struct ms_err *err);

/* Flushes standard output, then returns the result of output_check(). */
int output_flush(struct output *output, struct ms_err *err);

#endif
