#include "supervisor/ctl/offline/restore_members.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Returns true if a comma-separated list contains the item of item_bytes bytes. */
static bool contains(const char *list, const char *item, size_t item_bytes)
{
    for (const char *at = list; *at != '\0'; at += strspn(at, ",")) {
        const size_t len_bytes = strcspn(at, ",");

        if (len_bytes == item_bytes && memcmp(at, item, item_bytes) == 0) {
            return true;
        }
        at += len_bytes;
    }
    return false;
}

static bool contains_all(const char *list, const char *items)
{
    for (const char *at = items; *at != '\0'; at += strspn(at, ",")) {
        const size_t len_bytes = strcspn(at, ",");

        if (!contains(list, at, len_bytes)) {
            return false;
        }
        at += len_bytes;
    }
    return true;
}

/* Prints etcd's members as an option that can be pasted into a shell. */
static void print_members(const char *list)
{
    if (list[0] == '\0') {
        (void)fputs("`etcdctl member list` shows the members of the etcd cluster\n", stderr);
        return;
    }
    (void)fputs("the members of the etcd cluster are:\n\n    --initial-cluster ", stderr);
    for (const char *at = list; *at != '\0'; at++) {
        const unsigned char c = (unsigned char)*at;
        const bool is_plain = !isascii(c) || isalnum(c) || strchr("_-+=,.:/@", c) != NULL;

        (void)fprintf(stderr, is_plain ? "%c" : "\\%c", iscntrl(c) ? '?' : c);
    }
    (void)fputs("\n\n", stderr);
}

/*
 * Returns true if --initial-cluster was given and does not list the same members as the etcd data
 * being restored.
 */
static bool lists_other_members(const struct arguments *arguments,
                                const struct ms_offline_response *info, size_t count)
{
    return arguments_has(arguments, OPTION_INITIAL_CLUSTER) && info->member_count > 0 &&
           (count != info->member_count ||
            !contains_all(arguments->text[OPTION_INITIAL_CLUSTER], info->members));
}

int restore_members_check(const struct arguments *arguments, const struct source *source,
                          size_t count, struct ms_err *err)
{
    const struct ms_offline_response *info = &source->info;
    const bool is_smaller = count < info->member_count;
    const bool is_database = info->is_etcd_snapshot == 0;

    if (is_smaller && arguments_has(arguments, OPTION_SHRINK_CLUSTER)) {
        return MS_OK;
    }
    if (is_smaller && is_database) {
        print_members(info->members);
        return ms_err_set(err, MS_EINVAL, 0,
                          "the etcd cluster has %" PRIu64 " members, but the new cluster would "
                          "have only %zu, so it could accept writes that the omitted etcd members "
                          "never receive; restore every member from the same data and list all "
                          "members in --initial-cluster, or add --shrink-cluster if you want a "
                          "smaller cluster",
                          info->member_count, count);
    }
    if (is_smaller) {
        (void)fprintf(stderr,
                      "warning: the etcd cluster had %" PRIu64 " members, but the new cluster has "
                      "only %zu; to keep the others, restore again with all members\n",
                      info->member_count, count);
        print_members(info->members);
    } else if (is_database && lists_other_members(arguments, info, count)) {
        (void)fputs("warning: --initial-cluster differs from the members of the etcd cluster; if "
                    "it is out of date, restore again with the current members\n",
                    stderr);
        print_members(info->members);
    }
    return MS_OK;
}
