#include "common/read/usage.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/kv/op.h"

struct ms_usage_entry {
    struct ms_hash_node node; /* The first member. */
    uint64_t hash;
    uint64_t weight; /* What the rows are sorted by. */
    struct v3_usage_row row;
    uint8_t name[];
};

static uint64_t hash_of(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    (void)table;
    return ((const struct ms_usage_entry *)node)->hash;
}

void ms_usage_init(struct ms_usage *usage, const struct v3_usage_request *request)
{
    *usage = (struct ms_usage){.request = *request, .total.name = request->prefix};
    for (size_t i = 0; i < MS_USAGE_LIST_COUNT; i++) {
        ms_hash_table_init(&usage->tables[i].by_name, hash_of);
    }
}

static void truncate_table(struct ms_usage_table *table, size_t count)
{
    while (table->by_name.count > count) {
        struct ms_usage_entry *entry = table->entries[table->by_name.count - 1];

        ms_hash_table_remove(&table->by_name, &entry->node);
        table->bytes -= sizeof(*entry) + entry->row.name.len_bytes;
        free(entry);
    }
}

void ms_usage_fini(struct ms_usage *usage)
{
    for (size_t i = 0; i < MS_USAGE_LIST_COUNT; i++) {
        truncate_table(&usage->tables[i], 0);
        ms_hash_table_fini(&usage->tables[i].by_name);
        free(usage->tables[i].entries);
    }
}

static int compare_name(const struct ms_usage_entry *entry, struct ms_bytes name)
{
    return ms_key_compare(entry->name, entry->row.name.len_bytes, name.data, name.len_bytes);
}

static int largest_first(const void *left, const void *right)
{
    const struct ms_usage_entry *a = *(struct ms_usage_entry *const *)left;
    const struct ms_usage_entry *b = *(struct ms_usage_entry *const *)right;

    return a->weight != b->weight ? ms_array_compare_u64(&b->weight, &a->weight)
                                  : compare_name(a, b->row.name);
}

static void sort_table(const struct ms_usage_table *table)
{
    if (table->by_name.count > 0) {
        qsort(table->entries, table->by_name.count, sizeof(struct ms_usage_entry *), largest_first);
    }
}

/* Returns the entry with a name, which is created if necessary, or NULL if memory is exhausted. */
static struct ms_usage_entry *find_entry(struct ms_usage_table *table, struct ms_bytes name)
{
    const uint64_t hash = ms_hash_table_hash(&table->by_name, name.data, name.len_bytes);
    struct ms_usage_entry *entry;

    for (struct ms_hash_node *node = ms_hash_table_find(&table->by_name, hash); node != NULL;
         node = node->next) {
        entry = (struct ms_usage_entry *)node;
        if (entry->hash == hash && compare_name(entry, name) == 0) {
            return entry;
        }
    }
    if (table->bytes > MS_USAGE_TABLE_BYTES) {
        sort_table(table);
        truncate_table(table, table->by_name.count / 2);
    }
    entry = malloc(sizeof(*entry) + name.len_bytes);
    if (entry == NULL) {
        return NULL;
    }
    *entry = (struct ms_usage_entry){.hash = hash, .row.name = {entry->name, name.len_bytes}};
    memcpy(entry->name, name.data, name.len_bytes);
    if (MS_ARRAY_RESERVE(&table->entries, &table->capacity, table->by_name.count + 1) != MS_OK ||
        ms_hash_table_add(&table->by_name, &entry->node) != MS_OK) {
        free(entry);
        return NULL;
    }
    table->entries[table->by_name.count - 1] = entry;
    table->bytes += sizeof(*entry) + name.len_bytes;
    return entry;
}

static void add_numbers(struct v3_usage_row *sum, const struct v3_usage_row *row)
{
    sum->keys += row->keys;
    sum->live_bytes += row->live_bytes;
    sum->history_bytes += row->history_bytes;
    sum->requests += row->requests;
    sum->bytes += row->bytes;
    sum->events += row->events;
}

void ms_usage_add(struct ms_usage *usage, enum ms_usage_list list, const struct v3_usage_row *row)
{
    struct ms_usage_table *table = &usage->tables[list];
    const uint64_t load = usage->request.by == V3_MEASURE_BYTES    ? row->bytes
                          : usage->request.by == V3_MEASURE_EVENTS ? row->events
                                                                   : row->requests;

    if (row->name.len_bytes == 0) {
        return;
    }
    if (table->last == NULL || compare_name(table->last, row->name) != 0) {
        usage->estimates_keys |= load > 0 && table->bytes > MS_USAGE_TABLE_BYTES;
        table->last = find_entry(table, row->name);
    }
    if (table->last == NULL) {
        usage->is_out_of_memory = true;
        return;
    }
    add_numbers(&table->last->row, row);
    table->last->weight += row->live_bytes + row->history_bytes + load;
}

bool ms_usage_add_key(struct ms_usage *usage, const struct v3_usage_row *row)
{
    const struct ms_bytes prefix = usage->request.prefix;
    const struct ms_bytes key = row->name;
    struct v3_usage_row part = *row;
    size_t from = prefix.len_bytes + 1; /* A slash right after the prefix does not end a level. */

    if (ms_key_compare(key.data, MIN(key.len_bytes, prefix.len_bytes), prefix.data,
                       prefix.len_bytes) != 0) {
        return false;
    }
    add_numbers(&usage->total, row);
    ms_usage_add(usage, MS_USAGE_KEYS, row);
    for (enum ms_usage_list list = MS_USAGE_PREFIXES;
         list <= MS_USAGE_SUBPREFIXES && from < key.len_bytes; list++) {
        const uint8_t *slash = memchr(key.data + from, '/', key.len_bytes - from);

        if (slash == NULL) {
            break;
        }
        part.name.len_bytes = (size_t)(slash - key.data) + 1;
        ms_usage_add(usage, list, &part);
        from = part.name.len_bytes + 1;
    }
    return true;
}

void ms_usage_add_client(struct ms_usage *usage, const struct v3_usage_row *row)
{
    add_numbers(&usage->total, row);
    ms_usage_add(usage, MS_USAGE_CLIENTS, row);
}

static void merge_list(struct ms_usage *usage, enum ms_usage_list list,
                       const struct v3_usage_row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ms_usage_add(usage, list, &rows[i]);
    }
}

void ms_usage_merge(struct ms_usage *usage, const struct v3_usage_response *response)
{
    /* A list of the maximum length may lack rows that other members have. */
    usage->estimates_keys |= !response->has_exact_keys || response->keys.count == MS_USAGE_ROWS_MAX;
    usage->estimates_clients |=
        !response->has_exact_clients || response->clients.count == MS_USAGE_ROWS_MAX;
    if (response->total != NULL) {
        add_numbers(&usage->total, response->total);
    }
    merge_list(usage, MS_USAGE_PREFIXES, response->prefixes.items, response->prefixes.count);
    merge_list(usage, MS_USAGE_SUBPREFIXES, response->subprefixes.items,
               response->subprefixes.count);
    merge_list(usage, MS_USAGE_KEYS, response->keys.items, response->keys.count);
    merge_list(usage, MS_USAGE_CLIENTS, response->clients.items, response->clients.count);
}

/* Sets *rows to the largest rows of a list, and returns their number. */
static size_t report_list(struct ms_usage *usage, enum ms_usage_list list, struct v3_arena *arena,
                          struct v3_usage_row **rows)
{
    const struct ms_usage_table *table = &usage->tables[list];
    const size_t limit = usage->request.limit != 0 ? MIN(usage->request.limit, MS_USAGE_ROWS_MAX)
                                                   : MS_USAGE_ROWS_DEFAULT;
    size_t count = 0;

    sort_table(table);
    *rows = v3_arena_alloc(arena, limit * sizeof(**rows));
    usage->is_out_of_memory |= *rows == NULL;
    for (; *rows != NULL && count < MIN(limit, table->by_name.count); count++) {
        (*rows)[count] = table->entries[count]->row;
    }
    return count;
}

int ms_usage_report(struct ms_usage *usage, struct v3_arena *arena, struct v3_usage_response *out)
{
    out->total = &usage->total;
    out->has_exact_keys = !usage->estimates_keys;
    out->has_exact_clients = !usage->estimates_clients;
    out->prefixes.count = report_list(usage, MS_USAGE_PREFIXES, arena, &out->prefixes.items);
    out->subprefixes.count =
        report_list(usage, MS_USAGE_SUBPREFIXES, arena, &out->subprefixes.items);
    out->keys.count = report_list(usage, MS_USAGE_KEYS, arena, &out->keys.items);
    out->clients.count = report_list(usage, MS_USAGE_CLIENTS, arena, &out->clients.items);
    return usage->is_out_of_memory ? MS_ENOMEM : MS_OK;
}
