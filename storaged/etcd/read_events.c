/* Formats warnings about problems found while reading etcd's files. */
#include "storaged/etcd/read_events.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/err.h"

void etcd_warn(const struct etcd_read_events *events, const char *format, ...)
{
    char text[MS_ERR_TEXT_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    events->warning(events->ctx, text);
}
