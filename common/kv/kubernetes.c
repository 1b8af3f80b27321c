/*
 * The numbers of the fields are those of Unknown, ObjectMeta, OwnerReference and Time in the
 * generated.proto files of k8s.io/apimachinery.
 */
#include "common/kv/kubernetes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/base/clock.h"
#include "common/base/utf8.h"
#include "common/v3/proto.h"

#define MAGIC     "k8s\0"
#define ENCRYPTED "k8s:enc:"
#define ELLIPSIS  "..."

/* Deeper messages are shown as bytes. */
#define DEPTH_MAX 24
/* Of other bytes than text, only the start is shown, and a hash that reveals any change. */
#define BINARY_BYTES_MAX 32
/* The last second of the year 9999. */
#define TIME_S_MAX UINT64_C(253402300799)

enum {
    META_NAME = 1,
    META_NAMESPACE = 3,
    META_DELETION = 9,
    META_LABELS = 11,
    META_OWNERS = 13,
};

enum style {
    TEXT,
    NUMBER,
    TIME,
    MAP,
    OWNERS,
    TEXTS
};

/* The fields of the metadata, in the order in which they are shown. */
static const struct meta_field {
    uint64_t number;
    const char *name;
    enum style style;
} meta_fields[] = {
    {META_NAME, "name", TEXT},
    {2, "generateName", TEXT},
    {META_NAMESPACE, "namespace", TEXT},
    {4, "selfLink", TEXT},
    {5, "uid", TEXT},
    {6, "resourceVersion", TEXT},
    {7, "generation", NUMBER},
    {8, "creationTimestamp", TIME},
    {META_DELETION, "deletionTimestamp", TIME},
    {10, "deletionGracePeriodSeconds", NUMBER},
    {META_LABELS, "labels", MAP},
    {12, "annotations", MAP},
    {META_OWNERS, "ownerReferences", OWNERS},
    {14, "finalizers", TEXTS},
};
#define META_FIELD_COUNT (sizeof(meta_fields) / sizeof(meta_fields[0]))
#define META_MANAGED     17

/* ---- reading ---- */

struct object {
    struct ms_bytes api_version;
    struct ms_bytes kind;
    struct ms_bytes fields;
    struct ms_bytes metadata;
};

static bool is_message(struct ms_bytes bytes)
{
    return v3_proto_read_fields(bytes, NULL, 0);
}

/* Removes fields from *message up to one with this number. Returns false if there is none. */
static bool next_with(struct ms_bytes *message, uint64_t number, struct v3_proto_field *out)
{
    while (v3_proto_next_field(message, out)) {
        if (out->number == number) {
            return true;
        }
    }
    *out = (struct v3_proto_field){.bytes = MS_BYTES_LITERAL("")};
    return false;
}

/* Returns the first field with this number, or an empty one. */
static struct v3_proto_field field_of(struct ms_bytes message, uint64_t number)
{
    struct v3_proto_field field;

    (void)next_with(&message, number, &field);
    return field;
}

static bool has_magic(struct ms_bytes value)
{
    return value.len_bytes >= sizeof(MAGIC) - 1 &&
           memcmp(value.data, MAGIC, sizeof(MAGIC) - 1) == 0;
}

static bool read_object(struct ms_bytes value, struct object *out)
{
    struct ms_bytes envelope;

    if (!has_magic(value)) {
        return false;
    }
    envelope = ms_bytes_of(value.data + sizeof(MAGIC) - 1, value.len_bytes - (sizeof(MAGIC) - 1));
    out->api_version = field_of(field_of(envelope, 1).bytes, 1).bytes;
    out->kind = field_of(field_of(envelope, 1).bytes, 2).bytes;
    out->fields = field_of(envelope, 2).bytes;
    out->metadata = field_of(out->fields, 1).bytes;
    return is_message(envelope) && is_message(out->fields) && is_message(out->metadata);
}

bool ms_kubernetes_is_object(struct ms_bytes value)
{
    return has_magic(value) || ms_bytes_starts_with(value, ENCRYPTED);
}

bool ms_kubernetes_deletion_time(struct ms_bytes value, uint64_t *time_s)
{
    struct v3_proto_field seconds;
    struct object object;
    struct ms_bytes time;

    if (!read_object(value, &object)) {
        return false;
    }
    time = field_of(object.metadata, META_DELETION).bytes;
    if (!next_with(&time, 1, &seconds)) {
        return false;
    }
    *time_s = seconds.integer;
    return true;
}

/* ---- writing ---- */

struct writer {
    char *dst;
    size_t left_bytes; /* Not counting the space for the ellipsis. */
    size_t len_bytes;
    bool is_full;
};

/* Writes all of the bytes or none, so that no character is cut. */
static void put_bytes(struct writer *writer, const void *data, size_t len_bytes)
{
    if (!writer->is_full && len_bytes > writer->left_bytes) {
        memcpy(writer->dst + writer->len_bytes, ELLIPSIS, sizeof(ELLIPSIS) - 1);
        writer->len_bytes += sizeof(ELLIPSIS) - 1;
        writer->is_full = true;
    } else if (!writer->is_full) {
        memcpy(writer->dst + writer->len_bytes, data, len_bytes);
        writer->len_bytes += len_bytes;
        writer->left_bytes -= len_bytes;
    }
}

static void put(struct writer *writer, const char *text)
{
    put_bytes(writer, text, strlen(text));
}

static void put_number(struct writer *writer, uint64_t number)
{
    char text[sizeof("-9223372036854775808")];

    (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)number);
    put(writer, text);
}

static void put_hex(struct writer *writer, const char *prefix, uint8_t byte)
{
    const char digits[] = {"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};

    put(writer, prefix);
    put_bytes(writer, digits, sizeof(digits));
}

/* Writes \xNN for each byte that is not part of a printable character. */
static void put_text(struct writer *writer, struct ms_bytes text)
{
    for (size_t at = 0; at < text.len_bytes && !writer->is_full;) {
        const size_t len_bytes = ms_utf8_printable(text.data + at, text.len_bytes - at);

        if (len_bytes > 0) {
            put_bytes(writer, text.data + at, len_bytes);
        } else {
            put_hex(writer, "\\x", text.data[at]);
        }
        at += MAX(len_bytes, 1);
    }
}

static void put_time(struct writer *writer, uint64_t time_s)
{
    char text[MS_CLOCK_TIME_BYTES];

    put(writer, ms_clock_format_time(MIN(time_s, TIME_S_MAX), text));
}

static void put_indent(struct writer *writer, unsigned depth)
{
    for (unsigned i = 0; i < depth; i++) {
        put(writer, "  ");
    }
}

/* Writes a string after the colon, and ends the line. Several lines become a block. */
static void put_string(struct writer *writer, unsigned depth, struct ms_bytes text)
{
    if (memchr(ms_bytes_chars(text), '\n', text.len_bytes) == NULL) {
        put(writer, text.len_bytes > 0 ? " " : " \"\"");
        put_text(writer, text);
        put(writer, "\n");
        return;
    }
    put(writer, text.data[text.len_bytes - 1] == '\n' ? " |\n" : " |-\n");
    while (text.len_bytes > 0 && !writer->is_full) {
        put_indent(writer, depth + 1);
        put_text(writer, ms_bytes_split(&text, '\n'));
        put(writer, "\n");
    }
}

/* ---- fields without a schema ---- */

static bool is_text(struct ms_bytes bytes)
{
    for (size_t at = 0; at < bytes.len_bytes; at++) {
        const uint8_t byte = bytes.data[at];

        if (byte < ' ' && byte != '\n' && byte != '\r' && byte != '\t') {
            return false;
        }
    }
    return ms_utf8_is_valid(bytes.data, bytes.len_bytes);
}

/* Returns false for an empty string or message, because Kubernetes also encodes those that are not
 * set. */
static bool has_content(const struct v3_proto_field *field)
{
    return field->is_integer || field->bytes.len_bytes > 0;
}

static void put_fields(struct writer *writer, unsigned depth, struct ms_bytes message);

static void put_field(struct writer *writer, unsigned depth, const struct v3_proto_field *field)
{
    const struct ms_bytes bytes = field->bytes;

    put_indent(writer, depth);
    put_number(writer, field->number);
    put(writer, ":");
    if (field->is_integer) {
        put(writer, " ");
        put_number(writer, field->integer);
        put(writer, "\n");
    } else if (depth < DEPTH_MAX && is_message(bytes) &&
               /* A message whose field 1 is a string can consist of nothing but text. */
               (bytes.data[0] == '\n' || !is_text(bytes))) {
        put(writer, "\n");
        put_fields(writer, depth + 1, bytes);
    } else if (is_text(bytes)) {
        put_string(writer, depth, bytes);
    } else {
        put(writer, " (");
        put_number(writer, bytes.len_bytes);
        put(writer, " bytes)");
        for (size_t i = 0; i < MIN(bytes.len_bytes, BINARY_BYTES_MAX); i++) {
            put_hex(writer, " ", bytes.data[i]);
        }
        if (bytes.len_bytes > BINARY_BYTES_MAX) {
            const uint64_t hash = XXH3_64bits(bytes.data, bytes.len_bytes);

            put(writer, " " ELLIPSIS " hash ");
            for (unsigned shift = 0; shift < 32; shift += 8) {
                put_hex(writer, "", (uint8_t)(hash >> shift));
            }
        }
        put(writer, "\n");
    }
}

static void put_fields(struct writer *writer, unsigned depth, struct ms_bytes message)
{
    struct v3_proto_field field;

    while (!writer->is_full && v3_proto_next_field(&message, &field)) {
        if (has_content(&field)) {
            put_field(writer, depth, &field);
        }
    }
}

/* ---- the metadata ---- */

static void put_owner(struct writer *writer, struct ms_bytes owner)
{
    put_text(writer, field_of(owner, 1).bytes);
    put(writer, "/");
    put_text(writer, field_of(owner, 3).bytes);
}

static void put_meta_value(struct writer *writer, enum style style,
                           const struct v3_proto_field *field)
{
    switch (style) {
    case TEXT:
        put_string(writer, 1, field->bytes);
        return;
    case MAP:
        put_indent(writer, 2);
        put_text(writer, field_of(field->bytes, 1).bytes);
        put(writer, ":");
        put_string(writer, 2, field_of(field->bytes, 2).bytes);
        return;
    case NUMBER:
        put(writer, " ");
        put_number(writer, field->integer);
        break;
    case TIME:
        put(writer, " ");
        put_time(writer, field_of(field->bytes, 1).integer);
        break;
    case OWNERS:
        put(writer, "    - ");
        put_owner(writer, field->bytes);
        put(writer, field_of(field->bytes, 6).integer != 0 ? " (controller, uid " : " (uid ");
        put_text(writer, field_of(field->bytes, 4).bytes);
        put(writer, ")");
        break;
    case TEXTS:
        put(writer, "    - ");
        put_text(writer, field->bytes);
        break;
    }
    put(writer, "\n");
}

static void put_meta_field(struct writer *writer, struct ms_bytes metadata,
                           const struct meta_field *kind)
{
    const bool is_list = kind->style == MAP || kind->style == OWNERS || kind->style == TEXTS;
    struct v3_proto_field field;
    bool has_heading = false;

    while (!writer->is_full && next_with(&metadata, kind->number, &field)) {
        if (field.integer == 0 && field.bytes.len_bytes == 0) {
            continue;
        }
        if (!has_heading || !is_list) {
            put_indent(writer, 1);
            put(writer, kind->name);
            put(writer, is_list ? ":\n" : ":");
        }
        has_heading = true;
        put_meta_value(writer, kind->style, &field);
    }
}

static bool is_named(uint64_t number)
{
    for (size_t i = 0; i < META_FIELD_COUNT; i++) {
        if (meta_fields[i].number == number) {
            return true;
        }
    }
    return number == META_MANAGED;
}

static void put_object(struct writer *writer, const struct object *object)
{
    struct v3_proto_field field;
    struct ms_bytes rest = object->metadata;

    put(writer, "apiVersion:");
    put_string(writer, 0, object->api_version);
    put(writer, "kind:");
    put_string(writer, 0, object->kind);
    put(writer, "metadata:\n");
    for (size_t i = 0; i < META_FIELD_COUNT; i++) {
        put_meta_field(writer, object->metadata, &meta_fields[i]);
    }
    while (v3_proto_next_field(&rest, &field)) {
        if (!is_named(field.number) && has_content(&field)) {
            put_field(writer, 1, &field);
        }
    }
    for (rest = object->fields; v3_proto_next_field(&rest, &field);) {
        if (field.number != 1 && has_content(&field)) {
            put_field(writer, 0, &field);
        }
    }
    /* These are long, and kubectl hides them. */
    for (rest = object->metadata; next_with(&rest, META_MANAGED, &field);) {
        put(writer, "metadata.managedFields:\n");
        put_fields(writer, 1, field.bytes);
    }
}

static void put_summary(struct writer *writer, const struct object *object)
{
    const struct ms_bytes space = field_of(object->metadata, META_NAMESPACE).bytes;
    struct ms_bytes rest = object->metadata;
    struct v3_proto_field field;

    put_text(writer, object->kind);
    put(writer, " ");
    put_text(writer, space);
    put(writer, space.len_bytes > 0 ? "/" : "");
    put_text(writer, field_of(object->metadata, META_NAME).bytes);
    if (next_with(&rest, META_DELETION, &field)) {
        put(writer, ", deletion at ");
        put_time(writer, field_of(field.bytes, 1).integer);
    }
    for (rest = object->metadata; next_with(&rest, META_OWNERS, &field);) {
        put(writer, ", owned by ");
        put_owner(writer, field.bytes);
    }
    for (rest = object->metadata; next_with(&rest, META_LABELS, &field);) {
        put(writer, ", ");
        put_text(writer, field_of(field.bytes, 1).bytes);
        put(writer, "=");
        put_text(writer, field_of(field.bytes, 2).bytes);
    }
}

/* The prefix is k8s:enc:PROVIDER:VERSION:NAME:, where NAME is that of a key or of a KMS plugin. */
static void put_encrypted(struct writer *writer, struct ms_bytes rest)
{
    const struct ms_bytes provider = ms_bytes_split(&rest, ':');
    const struct ms_bytes version = ms_bytes_split(&rest, ':');
    const struct ms_bytes name = ms_bytes_split(&rest, ':');

    put(writer, "encrypted by Kubernetes with ");
    put_text(writer, provider);
    put(writer, " ");
    put_text(writer, version);
    put(writer, ms_bytes_equal_text(provider, "kms") ? ", plugin " : ", key ");
    put_text(writer, name);
}

static size_t write_text(struct ms_bytes value, bool is_summary, char *dst, size_t capacity_bytes)
{
    struct writer writer = {.dst = dst, .left_bytes = capacity_bytes - (sizeof(ELLIPSIS) - 1)};
    struct object object;

    if (ms_bytes_skip(&value, ENCRYPTED)) {
        put_encrypted(&writer, value);
        put(&writer, is_summary ? "" : "\n");
    } else if (read_object(value, &object)) {
        (is_summary ? put_summary : put_object)(&writer, &object);
    }
    return writer.len_bytes;
}

size_t ms_kubernetes_describe(struct ms_bytes value, char *dst, size_t capacity_bytes)
{
    return write_text(value, false, dst, capacity_bytes);
}

size_t ms_kubernetes_summarize(struct ms_bytes value, char *dst, size_t capacity_bytes)
{
    return write_text(value, true, dst, capacity_bytes);
}
