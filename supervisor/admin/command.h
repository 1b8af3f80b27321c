/*
 * Admin command parser: splits a client's input into lines of bounded length, and each line into
 * words. It rejects malformed input and executes nothing.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_COMMAND_H
#define METASTORE_SUPERVISOR_ADMIN_COMMAND_H

#include <stddef.h>

#include "common/base/err.h"

#define ADMIN_LINE_BYTES_MAX 4096
#define ADMIN_WORDS_MAX      16

/* Input buffer of one client. Zero-initialize it. */
struct admin_input {
    char bytes[ADMIN_LINE_BYTES_MAX + 1];
    size_t used;
    /*
     * Length of the line most recently returned to the caller. These bytes are discarded the next
     * time the buffer is used.
     */
    size_t consumed;
};

/*
 * Returns where to store the next input bytes, and sets *capacity to the free space. *capacity is 0
 * if the buffer is full, in which case a line must be consumed first.
 */
char *admin_input_space(struct admin_input *input, size_t *capacity);

/* Records that len_bytes were stored at the position returned by admin_input_space(). */
void admin_input_added(struct admin_input *input, size_t len_bytes);

/*
 * Returns the next complete line, NUL-terminated and without its line ending. The line is valid
 * until the next call.
 *
 *   MS_OK      *line and *len_bytes are set.
 *   MS_EAGAIN  More input is needed.
 *   MS_ERANGE  The line is too long. The caller must close the connection.
 */
int admin_input_line(struct admin_input *input, char **line, size_t *len_bytes);

/*
 * Returns the remaining input as a final line. Call this at end of file. Returns MS_EAGAIN if no
 * input remains.
 */
int admin_input_rest(struct admin_input *input, char **line, size_t *len_bytes);

struct admin_command {
    bool json; /* True if --json was given. That option is not included in `words`. */
    size_t word_count;
    /* The words of the command, as pointers into the parsed line. */
    const char *words[ADMIN_WORDS_MAX];
};

/*
 * Splits line in place at spaces and tabs. Returns MS_EINVAL, with a message for the client, if the
 * line has unprintable bytes, no words or too many words.
 */
int admin_command_parse(char *line, size_t len_bytes, struct admin_command *out,
                        struct ms_err *err);

#endif
