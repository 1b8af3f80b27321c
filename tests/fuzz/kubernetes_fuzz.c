/*
 * Fuzzes the decoder of Kubernetes' objects. Its text must fit, and be safe to send to a terminal.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/utf8.h"
#include "common/kv/kubernetes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct ms_bytes value, size_t capacity_bytes, bool is_summary)
{
    char *text = malloc(capacity_bytes);
    const size_t len_bytes = (is_summary ? ms_kubernetes_summarize
                                         : ms_kubernetes_describe)(value, text, capacity_bytes);

    assert(len_bytes <= capacity_bytes && (len_bytes == 0 || ms_kubernetes_is_object(value)));
    for (size_t at = 0; at < len_bytes;) {
        const size_t step = text[at] == '\n' && !is_summary
                                ? 1
                                : ms_utf8_printable((const uint8_t *)text + at, len_bytes - at);

        assert(step > 0);
        at += step;
    }
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ms_bytes value = ms_bytes_of(data, size);
    uint64_t time_s;

    check(value, MS_KUBERNETES_TEXT_BYTES(size), false);
    check(value, 4 + size / 2, false);
    check(value, 200, true);
    (void)ms_kubernetes_deletion_time(value, &time_s);
    return 0;
}
