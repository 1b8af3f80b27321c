/*
 * Owns the token page (common/status/token_page.h), and keeps a copy of it in the data directory,
 * so that clients stay logged in even if all members restart at once.
 *
 * The file holds the XXH3-64 of the rest, and then the page's records. They cannot be turned back
 * into tokens. A thread writes the file, so that a stalled disk does not block the supervisor. A
 * file that cannot be read or written causes only a warning.
 */
#ifndef METASTORE_SUPERVISOR_NODE_TOKEN_FILE_H
#define METASTORE_SUPERVISOR_NODE_TOKEN_FILE_H

#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"

struct token_file;

/*
 * Creates the page, fills it from the file in the directory dir_fd, and starts saving it. dir_fd is
 * borrowed. Fails only if memory, descriptors or threads are exhausted.
 */
int token_file_create(uv_loop_t *loop, int dir_fd, uint64_t token_ttl_ms, struct token_file **out,
                      struct ms_err *err);

/*
 * Waits up to a second for the page to be saved. `file`, which may be NULL, is freed when the event
 * loop runs again.
 */
void token_file_destroy(struct token_file *file);

/* Returns the descriptor of the page, which `file` owns. */
int token_file_page_fd(const struct token_file *file);

#endif
