/* Tests how members are described, and how their names are resolved. */
#include "common/status/member_names.h"

#include <criterion/criterion.h>

#include "common/config/config.h"

#define TEN "xxxxxxxxxx"

static void add(node_id id, const char *name)
{
    ms_member_names_add(id, ms_bytes_of_text(name), "http://h:1");
}

/* Returns the member's id, or the negative status. */
static int64_t resolve(const char *text)
{
    struct ms_err err;
    node_id id = 0;
    const int rc = ms_member_resolve(text, &id, &err);

    return rc == MS_OK ? (int64_t)id : rc;
}

Test(member_names, every_kind_of_name)
{
    static const struct {
        const char *name; /* of member 7 */
        const char *label;
        int64_t resolved;
    } rows[] = {
        {"db-1", "db-1", 7},
        {"db1", "db1", 7},
        {"7", "7", 7},
        {"8", "8", 7},
        {"", "7", MS_ENOENT},
        {"node7", "7", 7},
        {"default", "7", 7},
        {"other", "other (id 7)", MS_EINVAL},
        {"171", "171 (id 7)", MS_EINVAL},
        {"AB", "AB (id 7)", MS_EINVAL},
        {"0xab", "0xab (id 7)", 0xab},
        {"two words", "two words (id 7)", 7},
        {"--json", "--json (id 7)", 7},
        {"\x1b[2J", "7", MS_ENOENT},
        {"\xc2\x9bJ", "??J (id 7)", 7},
        {TEN TEN TEN TEN TEN TEN TEN, TEN TEN TEN "xxxxxxx (id 7)", 7},
        {TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN, "7", MS_ENOENT},
    };

    add(0xab, "other");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char label[MS_MEMBER_LABEL_BYTES];

        add(7, rows[i].name);
        cr_expect_str_eq(ms_member_describe(7, label, sizeof(label)), rows[i].label);
        cr_expect_eq(resolve(rows[i].name), rows[i].resolved, "row %zu", i);
        cr_expect(resolve("0x7") == 7 && resolve("0xab") == 0xab, "row %zu", i);
    }
}

Test(member_names, a_name_is_found_again_in_a_message)
{
    static const char *const rows[][2] = {
        {"db-1 started", "db-1"},
        {"db-1 is stopping: member db-1 (id 8) took its place", "db-1"},
        {"two words (id 7) started", "two words"},
        {"7 started", "7"},
        {"", ""},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        cr_expect(ms_bytes_equal_text(ms_member_name_in(rows[i][0], 7), rows[i][1]), "row %zu", i);
    }
}

Test(member_names, only_an_id_may_be_unknown)
{
    cr_expect_eq(resolve("9"), 9);
    cr_expect_eq(resolve("0xdb4"), 0xdb4);
    cr_expect_eq(resolve("1e9e05c52164694d"), 0x1e9e05c52164694d);
    cr_expect_eq(resolve("db4"), MS_ENOENT);
    cr_expect_eq(resolve("0"), MS_ENOENT);
}

Test(member_names, a_name_passes_to_each_replacement)
{
    char label[MS_MEMBER_LABEL_BYTES];

    for (node_id id = 1; id <= 1000; id++) {
        ms_member_names_begin();
        add(id, "db-1");
        cr_assert_eq(resolve("db-1"), (int64_t)id);
    }
    cr_expect_str_eq(ms_member_describe(1000, label, sizeof(label)), "db-1");
    cr_expect_str_eq(ms_member_describe(999, label, sizeof(label)), "db-1 (id 999)");
    cr_expect_str_eq(ms_member_describe(1, label, sizeof(label)), "1");
}

Test(member_names, the_options_name_members_that_have_not_published_a_name)
{
    static struct ms_config config = {
        .id = 1, .name = "self", .initial_cluster = "listed=http://h:1,nonsense"};

    ms_member_names_attach(&config, NULL);
    add(2, "");
    add(3, "published");
    cr_expect_str_eq(ms_member_name(1), "self");
    cr_expect_str_eq(ms_member_name(2), "listed");
    cr_expect_str_eq(ms_member_name(3), "published");
}

Test(member_names, a_listed_name_is_looked_up_again_only_for_a_new_url)
{
    static struct ms_config config = {.initial_cluster = "x=http://h:1,y=http://h:2"};

    ms_member_names_attach(&config, NULL);
    add(2, "");
    config.initial_cluster[0] = 'z';
    ms_member_names_begin();
    add(2, "");
    cr_expect_eq(resolve("x"), 2);
    ms_member_names_add(2, ms_bytes_of_text(""), "http://h:2");
    cr_expect_eq(resolve("y"), 2);
    ms_member_names_add(2, ms_bytes_of_text("published"), "http://h:2");
    cr_expect_eq(resolve("published"), 2);
}
