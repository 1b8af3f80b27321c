#include "apid/http/stderr_capture.h"

#include <stdio.h>
#include <string.h>

#include "common/base/log.h"

/* Maximum length of a line captured from stderr. Longer lines are truncated. */
#define TEXT_BYTES 512

static void log_text(const char *line, size_t len_bytes)
{
    char text[TEXT_BYTES];

    if (len_bytes == 0) {
        return;
    }
    if (len_bytes >= sizeof(text)) {
        len_bytes = sizeof(text) - 1;
    }
    memcpy(text, line, len_bytes);
    text[len_bytes] = '\0';
    ms_log(MS_LOG_WARN, "library wrote to standard error", MS_F_STR("text", text));
}

/*
 * Write callback of the stream that replaces stderr. The stream is line-buffered, so `text` holds
 * complete lines except after an explicit flush.
 */
static ssize_t on_text(void *cookie, const char *text, size_t len_bytes)
{
    size_t left_bytes = len_bytes;

    (void)cookie;
    while (left_bytes > 0) {
        const char *end = memchr(text, '\n', left_bytes);
        size_t line_bytes = end != NULL ? (size_t)(end - text) : left_bytes;

        log_text(text, line_bytes);
        line_bytes += end != NULL;
        text += line_bytes;
        left_bytes -= line_bytes;
    }
    return (ssize_t)len_bytes;
}

int stderr_capture_start(void)
{
    static const cookie_io_functions_t functions = {.write = on_text};
    FILE *stream = fopencookie(NULL, "w", functions);

    if (stream == NULL) {
        return MS_ENOMEM;
    }
    if (setvbuf(stream, NULL, _IOLBF, 0) != 0) {
        (void)fclose(stream);
        return MS_ENOMEM;
    }
    stderr = stream; /* glibc allows assignment to stderr. */
    return MS_OK;
}
