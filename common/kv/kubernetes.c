/*
 * The numbers of the fields are those of Unknown, ObjectMeta, OwnerReference and Time in the
 * generated.proto files of k8s.io/apimachinery.
 */
#include "common/kv/kubernetes.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/utf8.h"
#include "common/v3/proto.h"

#define MAGIC     "k8s\0"
#define ENCRYPTED "k8s:enc:"
#define ELLIPSIS  "..."

#define WIRE_TYPE_BYTES 2

/* Deeper messages are shown as bytes. */
#define DEPTH_MAX 24
/* Of other bytes than text, only the start is shown, and a hash that reveals any change. */
#define BINARY_BYTES_MAX 32
#define HASH_BYTES       16
#define HASH_TEXT_BYTES  (sizeof(" hash ") - 1 + 2 * (size_t)HASH_BYTES)
/* The last second of the year 9999. */
#define TIME_S_MAX UINT64_C(253402300799)

enum {
    META_NAME = 1,
    META_NAMESPACE = 3,
    META_GENERATION = 7,
    META_CREATION = 8,
    META_DELETION = 9,
    META_LABELS = 11,
    META_OWNERS = 13,
};

enum {
    OWNER_KIND = 1,
    OWNER_NAME = 3,
    OWNER_UID = 4,
    OWNER_API_VERSION = 5,
    OWNER_CONTROLLER = 6,
    OWNER_BLOCKS = 7,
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
    {META_GENERATION, "generation", NUMBER},
    {META_CREATION, "creationTimestamp", TIME},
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

static size_t varint_bytes(uint64_t number)
{
    return (size_t)(64 - __builtin_clzll(number | 1) + 6) / 7;
}

/*
 * Accepts only what Kubernetes writes: integers and byte strings in their shortest encoding. The
 * fields of such a message determine its bytes, so showing them hides nothing.
 */
static bool is_message(struct ms_bytes bytes)
{
    struct v3_proto_field field;

    for (struct ms_bytes rest = bytes; v3_proto_next_field(&rest, &field); bytes = rest) {
        const bool is_string = (bytes.data[0] & 7) == WIRE_TYPE_BYTES;

        if (field.is_integer == is_string ||
            bytes.len_bytes - rest.len_bytes !=
                varint_bytes(field.number << 3) + field.bytes.len_bytes +
                    varint_bytes(is_string ? field.bytes.len_bytes : field.integer)) {
            return false;
        }
    }
    return bytes.len_bytes == 0;
}

/*
 * Returns true if a message has each field at most once, and only those that `types` allows. Its
 * Nth letter is s if field N is a string, and i if that is an integer.
 */
static bool has_types(struct ms_bytes message, const char *types)
{
    struct v3_proto_field field;
    const bool is_valid = is_message(message);

    for (uint64_t last = 0; v3_proto_next_field(&message, &field); last = field.number) {
        if (field.number <= last || field.number > strlen(types) ||
            types[field.number - 1] != (field.is_integer ? 'i' : 's')) {
            return false;
        }
    }
    return is_valid;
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
    return has_types(envelope, "ssss") && is_message(out->fields) && is_message(out->metadata);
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

/*
 * Writes \xNN for each byte that is not part of a printable character, for a backslash that would
 * look like such an escape, and for the character `delimiter`.
 */
static void put_delimited(struct writer *writer, struct ms_bytes text, char delimiter)
{
    for (size_t at = 0; at < text.len_bytes && !writer->is_full;) {
        const struct ms_bytes rest = ms_bytes_of(text.data + at, text.len_bytes - at);
        const size_t len_bytes = ms_utf8_printable(rest.data, rest.len_bytes);

        if (len_bytes > 0 && rest.data[0] != delimiter && !ms_bytes_starts_with(rest, "\\x")) {
            put_bytes(writer, rest.data, len_bytes);
        } else {
            put_hex(writer, "\\x", rest.data[0]);
        }
        at += MAX(len_bytes, 1);
    }
}

static void put_text(struct writer *writer, struct ms_bytes text)
{
    put_delimited(writer, text, '\0');
}

static void put_hash(struct writer *writer, struct ms_bytes bytes)
{
    uint8_t hash[HASH_BYTES];

    (void)crypto_generichash(hash, sizeof(hash), bytes.data, bytes.len_bytes, nullptr, 0);
    put(writer, " hash ");
    for (size_t i = 0; i < sizeof(hash); i++) {
        put_hex(writer, "", hash[i]);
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

/* Returns true if a line of text could be mistaken for an integer, a block or another text. */
static bool needs_quotes(struct ms_bytes text)
{
    bool is_integer = true;

    for (size_t at = 0; at < text.len_bytes; at++) {
        is_integer &= strchr("-0123456789", text.data[at]) != nullptr;
    }
    return is_integer || strchr("\"|( ", text.data[0]) != nullptr ||
           text.data[text.len_bytes - 1] == ' ';
}

/* Writes a string after the colon, and ends the line. Several lines become a block. */
static void put_string(struct writer *writer, unsigned depth, struct ms_bytes text)
{
    if (memchr(ms_bytes_chars(text), '\n', text.len_bytes) == NULL) {
        const bool is_quoted = needs_quotes(text);

        put(writer, is_quoted ? " \"" : " ");
        put_text(writer, text);
        put(writer, is_quoted ? "\"\n" : "\n");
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

static bool is_empty(const struct v3_proto_field *field)
{
    return !field->is_integer && field->bytes.len_bytes == 0;
}

static void put_fields(struct writer *writer, unsigned depth, struct ms_bytes message);

/* Writes a field on a line that is already indented. */
static void put_field(struct writer *writer, unsigned depth, const struct v3_proto_field *field)
{
    const struct ms_bytes bytes = field->bytes;

    put_number(writer, field->number);
    put(writer, ":");
    if (field->is_integer) {
        put(writer, " ");
        put_number(writer, field->integer);
        put(writer, "\n");
    } else if (depth < DEPTH_MAX && !is_empty(field) && is_message(bytes) &&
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
            put(writer, " " ELLIPSIS);
            put_hash(writer, bytes);
        }
        put(writer, "\n");
    }
}

/*
 * An empty field can be the whole meaning of an object, as a selector that matches everything is.
 * But Kubernetes also encodes most strings that are not set, so adjacent empty fields share a line.
 */
static void put_fields(struct writer *writer, unsigned depth, struct ms_bytes message)
{
    struct v3_proto_field field;

    while (!writer->is_full && v3_proto_next_field(&message, &field)) {
        struct ms_bytes rest = message;

        put_indent(writer, depth);
        for (struct v3_proto_field next;
             is_empty(&field) && v3_proto_next_field(&rest, &next) && is_empty(&next);
             field = next) {
            put_number(writer, field.number);
            put(writer, ", ");
            message = rest;
        }
        put_field(writer, depth, &field);
    }
}

/* ---- the metadata ---- */

static void put_owner(struct writer *writer, struct ms_bytes owner)
{
    put_delimited(writer, field_of(owner, OWNER_KIND).bytes, '/');
    put(writer, "/");
    put_delimited(writer, field_of(owner, OWNER_NAME).bytes, '(');
}

static void put_reference(struct writer *writer, struct ms_bytes owner)
{
    const struct v3_proto_field controller = field_of(owner, OWNER_CONTROLLER);
    const struct v3_proto_field blocks = field_of(owner, OWNER_BLOCKS);
    const struct ms_bytes api_version = field_of(owner, OWNER_API_VERSION).bytes;

    put(writer, "    - ");
    put_owner(writer, owner);
    put(writer, controller.integer != 0 ? " (controller, uid " : " (uid ");
    put_text(writer, field_of(owner, OWNER_UID).bytes);
    put(writer, ")\n");
    if (api_version.len_bytes > 0) {
        put(writer, "      apiVersion:");
        put_string(writer, 3, api_version);
    }
    if (controller.is_integer && controller.integer == 0) {
        put(writer, "      controller: false\n");
    }
    if (blocks.is_integer) {
        put(writer, "      blockOwnerDeletion: ");
        put(writer, blocks.integer != 0 ? "true\n" : "false\n");
    }
}

/* Returns false if a field has a form that its style would not show in full. */
static bool fits_style(enum style style, const struct v3_proto_field *field)
{
    const struct ms_bytes bytes = field->bytes;

    if (field->is_integer) {
        return style == NUMBER;
    }
    switch (style) {
    case TIME:
        return has_types(bytes, "ii") && field_of(bytes, 1).integer <= TIME_S_MAX &&
               field_of(bytes, 2).integer == 0;
    case MAP:
        return has_types(bytes, "ss");
    case OWNERS:
        return has_types(bytes, "s-sssii");
    case TEXT:
    case TEXTS:
    case NUMBER:
        break;
    }
    return style != NUMBER;
}

/* Returns true for the value that Kubernetes encodes if a field of the metadata is not set. */
static bool is_unset(const struct meta_field *kind, const struct v3_proto_field *field)
{
    return kind->number == META_GENERATION
               ? field->integer == 0
               : is_empty(field) && (kind->style == TEXT || kind->number == META_CREATION);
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
        put_delimited(writer, field_of(field->bytes, 1).bytes, ':');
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
        put_reference(writer, field->bytes);
        return;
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
        if (!fits_style(kind->style, &field) || is_unset(kind, &field)) {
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

static bool is_named(const struct v3_proto_field *field)
{
    for (size_t i = 0; i < META_FIELD_COUNT; i++) {
        if (meta_fields[i].number == field->number) {
            return fits_style(meta_fields[i].style, field);
        }
    }
    return field->number == META_MANAGED && !field->is_integer && is_message(field->bytes);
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
        if (!is_named(&field)) {
            put_indent(writer, 1);
            put_field(writer, 1, &field);
        }
    }
    rest = object->fields;
    if (!v3_proto_next_field(&rest, &field) || field.number != 1 || field.is_integer) {
        rest = object->fields;
    }
    put_fields(writer, 0, rest);
    /* These are long, and kubectl hides them. */
    for (rest = object->metadata; next_with(&rest, META_MANAGED, &field);) {
        if (is_named(&field)) {
            put(writer, "metadata.managedFields:\n");
            put_fields(writer, 1, field.bytes);
        }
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

static struct writer write_text(struct ms_bytes value, bool is_summary, char *dst,
                                size_t capacity_bytes)
{
    struct writer writer = {.dst = dst, .left_bytes = capacity_bytes - (sizeof(ELLIPSIS) - 1)};
    struct object object;

    if (ms_bytes_skip(&value, ENCRYPTED)) {
        put_encrypted(&writer, value);
        put(&writer, is_summary ? "" : "\n");
    } else if (read_object(value, &object)) {
        (is_summary ? put_summary : put_object)(&writer, &object);
    }
    return writer;
}

size_t ms_kubernetes_describe(struct ms_bytes value, char *dst, size_t capacity_bytes)
{
    const size_t reserved_bytes = capacity_bytes > 2 * HASH_TEXT_BYTES ? HASH_TEXT_BYTES : 0;
    struct writer writer = write_text(value, false, dst, capacity_bytes - reserved_bytes);

    if (writer.is_full && reserved_bytes > 0) {
        writer.is_full = false;
        writer.left_bytes = reserved_bytes;
        put_hash(&writer, value);
    }
    return writer.len_bytes;
}

size_t ms_kubernetes_summarize(struct ms_bytes value, char *dst, size_t capacity_bytes)
{
    return write_text(value, true, dst, capacity_bytes).len_bytes;
}
