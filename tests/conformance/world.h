/*
 * The cluster that an interaction script drives: the nodes, their storage and work queues, and the
 * messages in flight.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_WORLD_H
#define METASTORE_TESTS_CONFORMANCE_WORLD_H

#include "raftd/core/raft.h"
#include "tests/conformance/buffer.h"
#include "tests/conformance/store.h"

#define WORLD_ERROR_BYTES 256

/*
 * Log levels of the test driver that are higher than RAFT_LOG_ERROR, the highest level of the Raft
 * core.
 */
enum world_level {
    WORLD_LEVEL_FATAL = RAFT_LOG_ERROR + 1,
    WORLD_LEVEL_NONE, /* Only command errors are printed. */
};

/* A FIFO queue that owns its messages. */
struct world_queue {
    struct raft_message *items;
    size_t count;
    size_t capacity;
};

struct world_node {
    struct world *world;
    node_id id;
    struct raft *raft;
    struct store store;
    bool async_storage;
    struct world_queue append_work;
    struct world_queue apply_work;
};

struct world {
    struct world_node **nodes; /* nodes[i] has id i + 1. */
    size_t count;
    struct world_queue in_flight;
    int level; /* The log level, as an enum raft_log_level or enum world_level value. */
    uint64_t seed;
    struct buffer *out; /* The current output buffer. */
    /*
     * The current command's error message, which is part of the command's output. Empty if there is
     * no error.
     */
    char error[WORLD_ERROR_BYTES];
    /* The reason that the script was aborted. Empty if the script can continue. */
    char broken[WORLD_ERROR_BYTES];
};

/* Initializes an empty cluster. The seed determines the election timeouts. */
void world_init(struct world *world, uint64_t seed);

/* Frees all nodes and messages. */
void world_fini(struct world *world);

/* Returns the node with this id. If there is none, aborts the script and returns NULL. */
struct world_node *world_node(struct world *world, uint64_t id);
/* Appends formatted text to the script's output, unless the log level is WORLD_LEVEL_NONE. */
void world_print(struct world *world, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/*
 * Ends the current script command with an error message that becomes part of the command's output.
 */
void world_fail(struct world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Aborts the script, because the script is invalid or the Raft core failed unexpectedly. */
void world_break(struct world *world, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns true if world_fail() or world_break() has ended the current command. */
bool world_stopped(const struct world *world);
/* Returns etcd-io/raft's error text for a status. */
const char *world_status_text(int status);

/*
 * Redirects the script's output to the buffer `inner`. Returns the previous buffer, which must
 * later be passed to world_outdent().
 */
struct buffer *world_indent(struct world *world, struct buffer *inner);

/*
 * Appends the output collected since world_indent() to the buffer `outer`, with indentation.
 * Further output goes to `outer` again.
 */
void world_outdent(struct world *world, struct buffer *outer);

/*
 * Adds a node with the next id. The node starts from a snapshot at `index` with configuration
 * `conf`, or starts empty if `index` is 0.
 *
 * This function overrides these fields of `options`: the id, applied index, storage, allocator,
 * random source and logger.
 */
void world_add_node(struct world *world, const struct raft_options *options,
                    const struct raft_conf_state *conf, raft_index index);

/* Prints and processes one raft_ready() batch of the node. */
void world_process_ready(struct world_node *node);

/* Processes the node's oldest MsgStorageAppend. */
void world_process_append(struct world_node *node);

/* Processes the node's oldest MsgStorageApply. */
void world_process_apply(struct world_node *node);

/* A recipient node, and whether messages to that node are delivered or dropped. */
struct world_recipient {
    node_id id;
    bool drop;
};

/* Matches messages of any type in world_deliver(). */
#define WORLD_ANY_TYPE (-1)

/*
 * Delivers the in-flight messages of the given type to each recipient in turn. If a recipient has
 * `drop` set, its messages are dropped instead. Returns the number of delivered and dropped
 * messages.
 */
size_t world_deliver(struct world *world, const struct world_recipient *recipients, size_t count,
                     int type);
/* Processes the work and messages of these nodes until they are all idle. */
void world_stabilize(struct world *world, struct world_node **nodes, size_t count);
/* Moves *message to the queue of in-flight messages. */
void world_send(struct world *world, struct raft_message *message);
/* Prints a message followed by a newline. */
void world_print_message(struct world *world, const struct raft_message *message);

#endif
