/*
 * room: which commands take room for good. The others go on when there is hardly any left: they
 * make some, or keep what is there alive.
 */
#ifndef METASTORE_COMMON_KV_SPACE_POLICY_H
#define METASTORE_COMMON_KV_SPACE_POLICY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Whether an encoded command may store something new; also true of what is no command. */
bool ms_command_grows_store(const uint8_t *data, size_t len_bytes);

#endif
