/*
 * Decodes the bucket `members`. A record is JSON with the fields "name" and "peerURLs".
 */
#include "storaged/etcd/read_members.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "storaged/etcd/schema.h"

#define ID_DIGITS_MAX    16
#define RECORD_BYTES_MAX 65536

struct listing {
    struct etcd_members *members;
    /* length of members->list; at least the size of that buffer if it has overflowed */
    size_t used_bytes;
};

struct search {
    char id[ID_DIGITS_MAX + 1];
    bool is_found;
};

static void add_pair(struct listing *listing, const char *name, const char *url)
{
    const size_t used_bytes = listing->used_bytes;

    if (used_bytes < ETCD_MEMBERS_LIST_BYTES) {
        listing->used_bytes += (size_t)snprintf(listing->members->list + used_bytes,
                                                ETCD_MEMBERS_LIST_BYTES - used_bytes, "%s%s=%s",
                                                used_bytes > 0 ? "," : "", name, url);
    }
}

static int on_member(void *ctx, struct ms_bytes id, struct ms_bytes value, struct ms_err *err)
{
    struct listing *listing = ctx;
    /*
     * Decode integers as reals, because the unsigned 64-bit field "id" can overflow jansson's
     * signed integers.
     */
    json_t *member =
        id.len_bytes <= ID_DIGITS_MAX && value.len_bytes <= RECORD_BYTES_MAX
            ? json_loadb((const char *)value.data, value.len_bytes, JSON_DECODE_INT_AS_REAL, NULL)
            : NULL;
    const json_t *urls = json_object_get(member, "peerURLs");
    const char *name = json_string_value(json_object_get(member, "name"));
    bool is_valid = json_is_object(member);
    char id_text[ID_DIGITS_MAX + 1];

    if (is_valid && (name == NULL || name[0] == '\0')) {
        (void)snprintf(id_text, sizeof(id_text), "%.*s", (int)id.len_bytes, (const char *)id.data);
        name = id_text;
    }
    for (size_t i = 0; is_valid && i < json_array_size(urls); i++) {
        const char *url = json_string_value(json_array_get(urls, i));

        is_valid = url != NULL;
        if (is_valid) {
            add_pair(listing, name, url);
        }
    }
    json_decref(member);
    listing->members->count++;
    return is_valid ? MS_OK
                    : ms_err_set(err, MS_ECORRUPT, 0, "the record of a member is malformed");
}

int etcd_members_read(const struct bolt_reader *bolt, struct etcd_members *out, struct ms_err *err)
{
    struct listing listing = {.members = out};
    int rc;

    memset(out, 0, sizeof(*out));
    rc = bolt_reader_scan(bolt, ETCD_BUCKET_MEMBERS, false, on_member, &listing, err);
    if (listing.used_bytes >= sizeof(out->list)) {
        out->list[0] = '\0';
    }
    return rc;
}

static int on_id(void *ctx, struct ms_bytes id, struct ms_bytes value, struct ms_err *err)
{
    struct search *search = ctx;

    (void)value;
    (void)err;
    search->is_found = search->is_found || ms_bytes_equal_text(id, search->id);
    return MS_OK;
}

int etcd_members_find(const struct bolt_reader *bolt, uint64_t id, bool *is_found,
                      struct ms_err *err)
{
    struct search search = {.is_found = false};
    int rc;

    (void)snprintf(search.id, sizeof(search.id), "%" PRIx64, id);
    rc = bolt_reader_scan(bolt, ETCD_BUCKET_MEMBERS, false, on_id, &search, err);
    *is_found = search.is_found;
    return rc;
}
