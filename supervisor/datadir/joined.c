#include "supervisor/datadir/joined.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/os/file_copy.h"
#include "supervisor/datadir/text_file.h"

#define FILE_NAME  "joined"
#define TEXT_BYTES (24 + MS_FILE_COPY_LINE_BYTES)

int joined_write(const struct datadir *datadir, const char *node_dir, uint64_t index,
                 struct ms_err *err)
{
    char text[TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", index);
    ms_file_copy_seal(text, datadir->data_id);
    return text_file_write(node_dir, FILE_NAME, text, err);
}

uint64_t joined_read(const struct datadir *datadir)
{
    char text[TEXT_BYTES];
    uint64_t index = 0;

    return ms_file_copy_read(datadir->dir_fd, FILE_NAME, datadir->data_id, text, sizeof(text)) ==
                       MS_OK &&
                   ms_decimal_parse(text, strcspn(text, "\n"), &index)
               ? index
               : 0;
}
