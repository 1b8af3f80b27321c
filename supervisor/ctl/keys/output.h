/*
 * output: what commands for data print, in each of the formats.
 *
 * Printing returns nothing: as with stdio a failure sticks, and output_check tells of it.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_OUTPUT_H
#define METASTORE_SUPERVISOR_CTL_KEYS_OUTPUT_H

#include <stdbool.h>

#include "supervisor/ctl/client/record.h"

/* In the order of the words of --output. */
enum output_format {
    OUTPUT_TABLE,
    OUTPUT_JSON,
    OUTPUT_RAW,
};

struct output {
    enum output_format format;
    bool is_terminal;
    bool has_colors;
    bool has_failed;
    bool has_heading;
    size_t key_width;
};

void output_init(struct output *output, enum output_format format);

/* One line of JSON, whatever the format. Takes value. */
void output_json(struct output *output, json_t *value);

/* An object of numbers and harmless strings; raw is the first of them alone. Takes facts. */
void output_fields(struct output *output, json_t *fields);

/* The value of a key; raw is its bytes and nothing else. */
void output_value(struct output *output, const struct record *record);

/* Widens the table for these rows. */
void output_fit(struct output *output, const struct records *rows);

/* A key of a list; raw is the key and a line end. */
void output_row(struct output *output, const struct record *record, bool with_value);

/* A put or a deletion; raw is the value and a line end. */
void output_change(struct output *output, const struct record *change);

/* MS_EIO if something could not be printed; the second writes out what is buffered first. */
int output_check(const struct output *output, struct ms_err *err);
int output_flush(struct output *output, struct ms_err *err);

#endif
