/*
 * Adds up sizes or load by prefix, key and client, in bounded memory, and reports the largest.
 *
 * A table that is full forgets its smaller half when a new name arrives. A row's
 * numbers are therefore lower bounds. They are exact if its additions were consecutive, as in a
 * scan of sorted keys. The total is always exact.
 */
#ifndef METASTORE_COMMON_READ_USAGE_H
#define METASTORE_COMMON_READ_USAGE_H

#include "common/base/hash_table.h"
#include "common/v3/arena.h"
#include "common/v3/messages.h"

/* Default and maximum number of rows in each list of a response. */
#define MS_USAGE_ROWS_DEFAULT 20
#define MS_USAGE_ROWS_MAX     500

/* Memory limit of one table. */
#define MS_USAGE_TABLE_BYTES ((size_t)1 << 20)

enum ms_usage_list {
    MS_USAGE_PREFIXES,
    MS_USAGE_SUBPREFIXES,
    MS_USAGE_KEYS,
    MS_USAGE_CLIENTS,
    MS_USAGE_LIST_COUNT,
};

struct ms_usage_entry;

/* The fields are private. */
struct ms_usage_table {
    struct ms_hash_table by_name;
    struct ms_usage_entry **entries;
    size_t capacity;
    size_t bytes;
    struct ms_usage_entry *last;
};

struct ms_usage {
    struct v3_usage_request request; /* Its prefix is borrowed. */
    struct v3_usage_row total;
    struct ms_usage_table tables[MS_USAGE_LIST_COUNT];
    bool is_out_of_memory;
    bool estimates_keys;    /* The load of the keys and prefixes is not exact. */
    bool estimates_clients; /* The same for the clients and the total. */
};

/* Starts with empty tables. */
void ms_usage_init(struct ms_usage *usage, const struct v3_usage_request *request);

/* Frees the tables. */
void ms_usage_fini(struct ms_usage *usage);

/* Adds to one list. The name is copied. ms_usage_report() reports a lack of memory. */
void ms_usage_add(struct ms_usage *usage, enum ms_usage_list list, const struct v3_usage_row *row);

/*
 * Adds to the key row->name, which may be empty, to its prefixes and to the total. Returns false,
 * and adds nothing, if the key does not have the requested prefix.
 */
bool ms_usage_add_key(struct ms_usage *usage, const struct v3_usage_row *row);

/* Adds to a client and to the total. */
void ms_usage_add_client(struct ms_usage *usage, const struct v3_usage_row *row);

/* Adds all rows of another member's response. */
void ms_usage_merge(struct ms_usage *usage, const struct v3_usage_response *response);

/*
 * Sets the total and the lists of *out, largest first. They point into `usage` and `arena`. Returns
 * MS_ENOMEM if memory ran out, now or earlier.
 */
int ms_usage_report(struct ms_usage *usage, struct v3_arena *arena, struct v3_usage_response *out);

#endif
