/*
 * Parser for conformance scripts. Each step has this form:
 *
 *     command arg key=value key=(v1,v2)
 *     input lines
 *     ----
 *     expected output
 *
 * The expected output ends at a blank line or at the end of the file. Output that contains blank
 * lines is instead enclosed between two pairs of "----" lines.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_SCRIPT_H
#define METASTORE_TESTS_CONFORMANCE_SCRIPT_H

#include <stddef.h>
#include <stdint.h>

#define SCRIPT_ERROR_BYTES 512

struct script_arg {
    char *key;
    /* True if the argument contains an '=', even if the list of values after the '=' is empty. */
    bool has_values;
    char **values;
    size_t value_count;
};

struct script_step {
    size_t line; /* Line number of the step's command in the script file, starting at 1. */
    char *directive;
    char *command;
    struct script_arg *args;
    size_t arg_count;
    char *input;    /* Input lines, with surrounding whitespace removed. */
    char *expected; /* Expected output, with a newline after each line. */
};

struct script {
    const char *path; /* Borrowed. */
    struct script_step *steps;
    size_t count;
    void *memory; /* Owns the memory of all steps. */
};

/*
 * Reads and parses a script file. On MS_OK the caller must call script_fini(). Returns MS_EIO if
 * the file is unreadable or MS_EINVAL if it is malformed, and writes a message to `error`
 * (SCRIPT_ERROR_BYTES).
 */
int script_read(const char *path, struct script *out, char *error);

/* Frees a parsed script. */
void script_fini(struct script *script);

/* Returns the argument with this key, or NULL. */
const struct script_arg *script_find(const struct script_step *step, const char *key);
/* Parses an unsigned decimal number. Returns false on any other character or on 64-bit overflow. */
bool script_number(const char *text, uint64_t *number);
/* Parses a boolean in the spellings of Go's strconv.ParseBool. Returns false for any other text. */
bool script_bool(const char *text, bool *value);

#endif
