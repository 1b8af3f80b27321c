#include "supervisor/ctl/keys/selection.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/kv/kubernetes.h"

#define NAMESPACES "/namespaces/"

/* ---- patterns ---- */

bool selection_matches(const char *pattern, struct ms_bytes key)
{
    const char *next = pattern;
    const char *after_star = NULL;
    size_t star_end = 0; /* Where the bytes end for which the last star stands. */
    size_t at = 0;

    while (*next != '\0' ||
           !(at == key.len_bytes || key.data[at] == '/' || next == pattern || next[-1] == '/')) {
        if (*next == '*') {
            after_star = ++next;
            star_end = at;
        } else if (*next != '\0' && at < key.len_bytes && key.data[at] == (uint8_t)*next) {
            next++;
            at++;
        } else if (after_star != NULL && star_end < key.len_bytes && key.data[star_end] != '/') {
            next = after_star;
            at = ++star_end;
        } else {
            return false;
        }
    }
    return true;
}

static int add_namespace(struct selection *selection, const char *key, struct ms_err *err)
{
    const struct v3_key_value kv = {.key = ms_bytes_of_text(key)};

    return selection_names_namespace(selection, kv.key)
               ? MS_OK
               : records_add(&selection->namespaces, &kv, true, err);
}

/* Rejects a pattern that would select other keys than it does in a shell or a .gitignore. */
static int check_pattern(const char *pattern, struct ms_err *err)
{
    const char *stars = strstr(pattern, "**");

    if (*pattern == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0, "a PATTERN is empty; '*' matches all keys");
    }
    if (stars != NULL && stars[strspn(stars, "*")] != '\0') {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "** does not match slashes; pass a pattern with * for each depth");
    }
    return MS_OK;
}

int selection_of_patterns(struct selection *out, char *const *patterns, size_t count,
                          struct ms_err *err)
{
    const char *first = count > 0 ? patterns[0] : "";
    size_t common_bytes = strcspn(first, "*");

    *out = (struct selection){.patterns = patterns, .pattern_count = count};
    for (size_t i = 0; i < count; i++) {
        MS_TRY(check_pattern(patterns[i], err));
        while (strncmp(patterns[i], first, common_bytes) != 0) {
            common_bytes--;
        }
        if (strstr(patterns[i], NAMESPACES) != NULL && strchr(patterns[i], '*') == NULL) {
            MS_TRY(add_namespace(out, patterns[i], err));
        }
    }
    out->range = query_prefix(ms_bytes_of(first, common_bytes));
    return MS_OK;
}

/* ---- Kubernetes ---- */

int selection_of_namespace(struct selection *out, const char *root, const char *name,
                           struct ms_err *err)
{
    const size_t root_bytes = strlen(root) - (*root != '\0' && root[strlen(root) - 1] == '/');
    char *key;
    int rc;

    *out = (struct selection){.namespace_name = name};
    if (*name == '\0' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-")] != '\0') {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "the name of a namespace has only lowercase letters, digits and dashes");
    }
    if (asprintf(&key, "%.*s" NAMESPACES "%s", (int)root_bytes, root, name) < 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = add_namespace(out, key, err);
    free(key);
    MS_TRY(rc);
    assert(out->namespaces.at != NULL);
    out->range = query_prefix(ms_bytes_of(out->namespaces.at->key.data, root_bytes + 1));
    return MS_OK;
}

/*
 * An object's path is RESOURCE/NAMESPACE/NAME, and a cluster-wide one's is RESOURCE/NAME. RESOURCE
 * has two segments for services, and if it starts with an API group, which always has a dot.
 */
static bool is_in_namespace(struct ms_bytes path, const char *name)
{
    const struct ms_bytes first = ms_bytes_split(&path, '/');

    if (ms_bytes_equal_text(first, "services") ||
        memchr(ms_bytes_chars(first), '.', first.len_bytes) != NULL) {
        (void)ms_bytes_split(&path, '/');
    }
    return ms_bytes_skip(&path, name) && ms_bytes_skip(&path, "/");
}

bool selection_names_namespace(const struct selection *selection, struct ms_bytes key)
{
    for (size_t i = 0; i < selection->namespaces.count; i++) {
        if (ms_bytes_equal(selection->namespaces.at[i].key, key)) {
            return true;
        }
    }
    return false;
}

bool selection_is_terminating(const struct selection *selection, const struct record *version)
{
    /* The phase in the namespace's status, as protobuf or as JSON. */
    const struct ms_bytes value = version->value;
    const char *phase =
        ms_bytes_starts_with(value, "k8s") ? "\n\vTerminating" : "\"phase\":\"Terminating\"";

    return selection_names_namespace(selection, version->key) &&
           memmem(ms_bytes_chars(value), value.len_bytes, phase, strlen(phase)) != NULL;
}

static bool read_json_deletion_time(struct ms_bytes value, char out[static MS_CLOCK_TIME_BYTES])
{
    static constexpr char name[] = "deletionTimestamp";
    json_t *object = memmem(ms_bytes_chars(value), value.len_bytes, name, strlen(name)) != NULL
                         ? json_loadb(ms_bytes_chars(value), value.len_bytes, JSON_ALLOW_NUL, NULL)
                         : NULL;
    const char *time =
        json_string_value(json_object_get(json_object_get(object, "metadata"), name));
    const bool has_time = time != NULL;

    if (has_time) {
        (void)ms_ascii_copy(out, MS_CLOCK_TIME_BYTES, ms_bytes_of_text(time), '?');
    }
    json_decref(object);
    return has_time;
}

bool selection_read_deletion_time(struct ms_bytes value, char out[static MS_CLOCK_TIME_BYTES])
{
    uint64_t time_s;

    if (!ms_kubernetes_deletion_time(value, &time_s)) {
        return read_json_deletion_time(value, out);
    }
    (void)ms_clock_format_time(time_s, out);
    return true;
}

bool selection_awaits_deletion(const struct selection *selection, const struct record *version)
{
    char time[MS_CLOCK_TIME_BYTES];

    return selection_is_terminating(selection, version) ||
           (selection->namespace_name != NULL &&
            selection_read_deletion_time(version->value, time));
}

/* ---- any selection ---- */

bool selection_has(const struct selection *selection, struct ms_bytes key)
{
    const struct query *range = &selection->range;
    const size_t root_bytes = range->prefix.len_bytes;

    if (range->is_prefix ? key.len_bytes < root_bytes ||
                               !ms_bytes_equal(ms_bytes_of(key.data, root_bytes), range->prefix)
                         : !ms_bytes_equal(key, range->request.key)) {
        return false;
    }
    if (selection->namespace_name != NULL) {
        return selection_names_namespace(selection, key) ||
               is_in_namespace(ms_bytes_of(key.data + root_bytes, key.len_bytes - root_bytes),
                               selection->namespace_name);
    }
    for (size_t i = 0; i < selection->pattern_count; i++) {
        if (selection_matches(selection->patterns[i], key)) {
            return true;
        }
    }
    return selection->pattern_count == 0;
}

void selection_fini(struct selection *selection)
{
    records_fini(&selection->namespaces);
}
