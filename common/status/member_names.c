#include "common/status/member_names.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/config/initial_cluster.h"
#include "common/node/node_id.h"
#include "common/status/status_page.h"
#include "common/v3/messages.h"

#define ENTRIES_MAX (2 * (size_t)MS_STATUS_MEMBERS_MAX)

/* A shorter hexadecimal word that fits no member, such as "db4", is taken for a mistyped name. */
#define UNKNOWN_HEX_DIGITS_MIN 8

#define ID_SUFFIX_BYTES sizeof(" (id 18446744073709551615)")

struct entry {
    node_id id;
    uint64_t list; /* the last member list that had this member */
    char name[MS_MEMBER_NAME_BYTES];
    char looked_up[MS_PEER_URL_BYTES]; /* the URLs that were looked up in --initial-cluster */
};

static struct {
    const struct ms_config *config;
    const struct ms_status_page *page;
    uint64_t list; /* counts the member lists */
    struct entry entries[ENTRIES_MAX];
} names;

/* ---- the table ---- */

void ms_member_names_attach(const struct ms_config *config, const struct ms_status_page *page)
{
    names.config = config;
    names.page = page;
}

void ms_member_names_begin(void)
{
    names.list++;
}

/* Returns the member's entry, or else the first free one, or else that of the oldest list. */
static struct entry *entry_for(node_id id)
{
    struct entry *oldest = names.entries;

    for (struct entry *entry = names.entries; entry < names.entries + ENTRIES_MAX; entry++) {
        if (entry->id == id || entry->id == 0) {
            return entry;
        }
        oldest = entry->list < oldest->list ? entry : oldest;
    }
    return oldest;
}

void ms_member_names_add(node_id id, struct ms_bytes name, const char *peer_urls)
{
    struct entry *entry = entry_for(id);
    /* DNS discovery makes up the names of the other members. */
    const bool may_be_listed = name.len_bytes == 0 && peer_urls[0] != '\0' &&
                               names.config != NULL && names.config->discovery_srv[0] == '\0';

    /* Parsing --initial-cluster is too slow to repeat for each member at each refresh. */
    if (may_be_listed && entry->id == id && strcmp(entry->looked_up, peer_urls) == 0) {
        entry->list = names.list;
        return;
    }
    *entry = (struct entry){.id = id, .list = names.list};
    if (may_be_listed) {
        (void)snprintf(entry->looked_up, sizeof(entry->looked_up), "%s", peer_urls);
        name = ms_initial_cluster_name(names.config, peer_urls);
    }
    if (name.len_bytes > 0 && ms_member_name_is_valid((const char *)name.data, name.len_bytes)) {
        memcpy(entry->name, name.data, name.len_bytes);
    }
}

void ms_member_names_load(const struct v3_cluster_status_response *status)
{
    ms_member_names_begin();
    for (size_t i = 0; i < status->members.count; i++) {
        const struct v3_member_status *member = &status->members.items[i];

        ms_member_names_add(member->id,
                            member->name.len_bytes > 0 ? member->name : member->listed_name, "");
    }
}

static void refresh(void)
{
    struct ms_raft_status status;
    char name[MS_MEMBER_NAME_BYTES];

    if (names.page == NULL || ms_status_page_read(names.page, true, &status) != MS_OK) {
        return;
    }
    ms_member_names_begin();
    for (uint32_t i = 0; i < status.member_count; i++) {
        const struct ms_status_member *member = &status.members[i];

        ms_status_member_name(member, name);
        ms_member_names_add(member->id, ms_bytes_of_text(name), member->peer_url);
    }
}

const char *ms_member_name(node_id id)
{
    const struct entry *entry;

    refresh();
    entry = entry_for(id);
    if (entry->id == id) {
        return entry->name;
    }
    /* A node that is starting or joining is not in the member list yet. */
    return names.config != NULL && id == names.config->id ? names.config->name : "";
}

/* ---- from a name to a member ---- */

/* Stores up to two current members that `text` can mean in `found`, and returns their number. */
static size_t match(const char *text, node_id found[static 2])
{
    node_id id = 0;
    const bool is_only_id = ms_node_id_parse(text, &id) && strncmp(text, "0x", 2) == 0;
    size_t count = 0;

    for (size_t i = 0; i < ENTRIES_MAX && count < 2 && text[0] != '\0'; i++) {
        const struct entry *entry = &names.entries[i];

        if (entry->id != 0 && entry->list == names.list &&
            (entry->id == id || (!is_only_id && strcmp(entry->name, text) == 0))) {
            found[count++] = entry->id;
        }
    }
    return count;
}

int ms_member_resolve(const char *text, node_id *out, struct ms_err *err)
{
    const bool may_be_id = strncmp(text, "0x", 2) == 0 || strlen(text) >= UNKNOWN_HEX_DIGITS_MIN ||
                           text[strspn(text, "0123456789")] == '\0';
    char shown[MS_MEMBER_LABEL_BYTES];
    node_id found[2];
    size_t count;

    refresh();
    count = match(text, found);
    if (count == 1 || (count == 0 && may_be_id && ms_node_id_parse(text, &found[0]))) {
        *out = found[0];
        return MS_OK;
    }
    (void)snprintf(shown, sizeof(shown), "%s", text);
    ms_ascii_sanitize(shown);
    if (count == 0) {
        return ms_err_set(err, MS_ENOENT, 0,
                          "no member has the name or id \"%s\"; see \"metastorectl member list\"",
                          shown);
    }
    return ms_err_set(err, MS_EINVAL, 0,
                      "\"%s\" is ambiguous; write 0x%" PRIx64 " for member %s, or 0x%" PRIx64
                      " for member %s",
                      shown, found[0], MS_MEMBER(found[0]), found[1], MS_MEMBER(found[1]));
}

/* ---- from a member to a name ---- */

/* Returns false for the names that member lists show if --name is not set. */
static bool is_configured(node_id id, const char *name)
{
    char numbered[MS_MEMBER_LABEL_BYTES];

    (void)snprintf(numbered, sizeof(numbered), "node%" PRIu64, id);
    return name[0] != '\0' && strcmp(name, "default") != 0 && strcmp(name, numbered) != 0;
}

const char *ms_member_describe(node_id id, char dst[static MS_MEMBER_LABEL_BYTES],
                               size_t capacity_bytes)
{
    const int kept_bytes = (int)(capacity_bytes - ID_SUFFIX_BYTES);
    const char *name = ms_member_name(id);
    node_id found[2];

    if (!is_configured(id, name)) {
        (void)snprintf(dst, capacity_bytes, "%" PRIu64, id);
        return dst;
    }
    (void)snprintf(dst, capacity_bytes, "%s", name);
    ms_ascii_sanitize(dst);
    /* A command would split a name at a space, or take it for an option. */
    if (match(dst, found) != 1 || found[0] != id || strchr(dst, ' ') != NULL || dst[0] == '-') {
        (void)snprintf(dst, capacity_bytes, "%.*s (id %" PRIu64 ")", kept_bytes, name, id);
        ms_ascii_sanitize(dst);
    }
    return dst;
}

struct ms_bytes ms_member_name_in(const char *text, node_id id)
{
    char suffix[ID_SUFFIX_BYTES];
    const char *end;

    (void)snprintf(suffix, sizeof(suffix), " (id %" PRIu64 ")", id);
    end = strstr(text, suffix);
    return ms_bytes_of(text, end != NULL ? (size_t)(end - text) : strcspn(text, " "));
}

struct ms_log_field ms_member_log_field(const char *field, node_id id)
{
    const char *name = ms_member_name(id);

    return MS_F_STR(is_configured(id, name) ? field : NULL, name);
}
