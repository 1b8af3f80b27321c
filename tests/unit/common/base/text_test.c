/*
 * Tests that text gives the same lines and items, however it was saved.
 */
#include "common/base/text.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

#define ROUNDS    2000
#define WORDS_MAX 8

#define PICK(seed, array) ((array)[test_random_below(seed, sizeof(array) / sizeof((array)[0]))])

static const char *const words[] = {"a", "db1=http://h:1", "two words", "caf\u00e0", "#", "\xa0"};
static const char *const paddings[] = {"", "", " ", "\t ", "\u00a0", " \u200b", "\ufeff"};

/* Writes random words with padding and separators, and checks that `take` returns the words. */
static void check_round(uint64_t *seed, const char *separator,
                        bool take(struct ms_bytes *, struct ms_bytes *))
{
    const size_t count = test_random_below(seed, WORDS_MAX + 1);
    const char *written[WORDS_MAX];
    char saved[512];
    char *end = stpcpy(saved, test_random_below(seed, 2) == 0 ? "\ufeff" : "");
    struct ms_bytes text;
    struct ms_bytes part;

    for (size_t i = 0; i < count; i++) {
        written[i] = PICK(seed, words);
        end = stpcpy(stpcpy(end, PICK(seed, paddings)), written[i]);
        end = stpcpy(end, PICK(seed, paddings));
        end = stpcpy(end, i + 1 < count || test_random_below(seed, 2) == 0 ? separator : "");
    }
    text = ms_bytes_of_text(saved);
    cr_assert_eq(ms_text_begin(&text, "x", NULL), MS_OK);
    for (size_t i = 0; i < count; i++) {
        cr_assert(take(&text, &part), "%s", saved);
        cr_assert(ms_bytes_equal_text(part, written[i]), "part %zu of %s", i, saved);
    }
    cr_assert_not(take(&text, &part), "%s", saved);
}

Test(text, lines_do_not_depend_on_how_they_were_saved)
{
    static const char *const ends[] = {"\n", "\r\n", "\r"};
    uint64_t seed = test_seed("lines");

    for (int i = 0; i < ROUNDS; i++) {
        check_round(&seed, PICK(&seed, ends), ms_text_take_line);
    }
}

Test(text, items_do_not_depend_on_spacing_or_wrapping)
{
    static const char *const separators[] = {",", ", ", ",\n", ",\r\n", "\n", "\r", "\n,", ",,"};
    uint64_t seed = test_seed("items");

    for (int i = 0; i < ROUNDS; i++) {
        check_round(&seed, PICK(&seed, separators), ms_text_take_item);
    }
}

Test(text, empty_lines_are_counted)
{
    struct ms_bytes text = MS_BYTES_LITERAL("\r\n \n\ra,b\r\n");
    struct ms_bytes line;

    for (int i = 0; i < 3; i++) {
        cr_assert(ms_text_take_line(&text, &line) && line.len_bytes == 0);
    }
    cr_assert(ms_text_take_line(&text, &line) && ms_bytes_equal_text(line, "a,b"));
    cr_assert_not(ms_text_take_line(&text, &line));
}

Test(text, a_comment_starts_a_word_outside_of_quotes)
{
    static const char *const rows[][2] = {
        {"/x  # fast", "/x"},    {"# all", ""},
        {"/x#1", "/x#1"},        {"\"/x # 1\" ; c", "/x # 1"},
        {"it's # it's", "it's"}, {"'a # b", "'a"},
        {" ' a ' ", " a "},      {"\"a\", \"b\"", "\"a\", \"b\""}};

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const struct ms_bytes line = ms_text_strip_comment(ms_bytes_of_text(rows[i][0]), "#;");

        cr_assert(ms_bytes_equal_text(ms_text_unquote(line), rows[i][1]), "%s", rows[i][0]);
    }
}

Test(text, utf16_is_rejected_by_name)
{
    struct ms_bytes texts[] = {MS_BYTES_LITERAL("\xff\xfex\0"), MS_BYTES_LITERAL("\xfe\xff"),
                               MS_BYTES_LITERAL("x\0y\0")};
    struct ms_err err;

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_eq(ms_text_begin(&texts[i], "a.ini", &err), MS_EUSAGE);
        cr_assert_str_eq(err.text, "a.ini is in UTF-16 or is not a text file; save it as UTF-8");
    }
}
