/*
 * The kinds of metadata record, which common/kv/records.def lists.
 */
#ifndef METASTORE_STORAGED_ENGINE_RECORDS_H
#define METASTORE_STORAGED_ENGINE_RECORDS_H

#include <stdint.h>

enum engine_record_tag {
#define RECORD(name, tag, ...) ENGINE_RECORD_##name = (tag),
#include "common/kv/records.def"
};

struct engine_record_rules {
    bool has_row;
    bool is_hashed;
    bool is_restored;
};

/* Returns the rules for the records whose names start with `tag`, which may be any byte. */
static inline struct engine_record_rules engine_record_rules(uint8_t tag)
{
    enum {
        NOT_HASHED,
        HASHED
    };
    enum {
        NOT_RESTORED,
        RESTORED
    };

    switch (tag) {
#define RECORD(name, tag, hashed, restored, ...) \
    case tag:                                    \
        return (struct engine_record_rules){true, hashed, restored};
#include "common/kv/records.def"
    }
    return (struct engine_record_rules){.is_restored = true};
}

#endif
