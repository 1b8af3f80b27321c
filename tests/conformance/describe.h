/*
 * Formats entries, messages and struct raft_ready in the format of etcd-io/raft's test scripts.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_DESCRIBE_H
#define METASTORE_TESTS_CONFORMANCE_DESCRIBE_H

#include "raftd/core/raft.h"
#include "tests/conformance/buffer.h"

/* Appends a description of an entry, without a newline. */
void describe_entry(struct buffer *out, const struct raft_entry *entry);
/* Appends one line per entry. */
void describe_entries(struct buffer *out, const struct raft_entry *entries, size_t count);
/* Appends a description of a message, with `indent` before each line and no final newline. */
void describe_message(struct buffer *out, const char *indent, const struct raft_message *message);

/* Appends a description of all work in a struct raft_ready. */
void describe_ready(struct buffer *out, const struct raft_ready *ready);
/* Appends the bytes in double quotes, escaping unprintable characters. */
void describe_quoted(struct buffer *out, const char *bytes, size_t len_bytes);

#endif
