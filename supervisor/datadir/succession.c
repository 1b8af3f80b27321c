#include "supervisor/datadir/succession.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/os/file_copy.h"
#include "supervisor/datadir/text_file.h"

#define NUMBER_LINE_BYTES sizeof("18446744073709551615\n")
#define SUPERSEDED_BYTES  (NUMBER_LINE_BYTES + MS_FILE_COPY_LINE_BYTES)
#define PREDECESSOR_BYTES \
    (SUPERSEDED_BYTES + NUMBER_LINE_BYTES + MS_CONFIG_CLUSTER_BYTES + MS_PEER_URL_BYTES)

/* Copies the next line of *text to dst, and advances *text. Returns false if none fits. */
static bool take_line(const char **text, char *dst, size_t dst_bytes)
{
    const size_t len_bytes = strcspn(*text, "\n");

    if ((*text)[len_bytes] != '\n' || len_bytes >= dst_bytes) {
        return false;
    }
    memcpy(dst, *text, len_bytes);
    dst[len_bytes] = '\0';
    *text += len_bytes + 1;
    return true;
}

static bool take_number(const char **text, uint64_t *out)
{
    char line[NUMBER_LINE_BYTES];

    return take_line(text, line, sizeof(line)) && ms_decimal_parse(line, strlen(line), out);
}

int predecessor_write(const char *dir, const struct predecessor *predecessor, struct ms_err *err)
{
    char text[PREDECESSOR_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n%s\n%s\n%" PRIu64 "\n",
                   predecessor->own_cluster_id, predecessor->urls, predecessor->asked_urls,
                   predecessor->was_needed);
    ms_file_copy_seal(text, 0);
    return text_file_write(dir, PREDECESSOR_FILE_NAME, text, err);
}

int predecessor_record(const char *dir, const struct ms_offline_response *restored,
                       struct ms_err *err)
{
    struct predecessor predecessor = {.own_cluster_id = restored->cluster_id};

    memcpy(predecessor.urls, restored->source_urls, sizeof(predecessor.urls));
    return predecessor_write(dir, &predecessor, err);
}

int predecessor_read(int dir_fd, struct predecessor *out)
{
    char text[PREDECESSOR_BYTES];
    const char *rest = text;

    MS_TRY(ms_file_copy_read(dir_fd, PREDECESSOR_FILE_NAME, 0, text, sizeof(text)));
    return take_number(&rest, &out->own_cluster_id) &&
                   take_line(&rest, out->urls, sizeof(out->urls)) &&
                   take_line(&rest, out->asked_urls, sizeof(out->asked_urls)) &&
                   take_number(&rest, &out->was_needed)
               ? MS_OK
               : MS_ECORRUPT;
}

int superseded_write(const char *dir, node_id member, struct ms_err *err)
{
    char text[SUPERSEDED_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", member);
    ms_file_copy_seal(text, 0);
    return text_file_write(dir, SUPERSEDED_FILE_NAME, text, err);
}

node_id superseded_read(int dir_fd)
{
    char text[SUPERSEDED_BYTES];
    const char *rest = text;
    const int rc = ms_file_copy_read(dir_fd, SUPERSEDED_FILE_NAME, 0, text, sizeof(text));
    node_id member = 0;

    if (rc == MS_ENOENT) {
        return 0;
    }
    return rc == MS_OK && take_number(&rest, &member) ? member : UINT64_MAX;
}
