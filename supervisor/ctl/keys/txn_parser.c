#include "supervisor/ctl/keys/txn_parser.h"

#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "common/kv/op.h"
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/record.h"
#include "supervisor/ctl/keys/quote.h"

#define TOKENS_MAX 5

struct line {
    struct bytes tokens[TOKENS_MAX + 1];
    size_t count;
};

/*
 * Maps a keyword of the `txn` command's input to its name in the etcd API. Each keyword table ends
 * with a zeroed row.
 */
struct keyword {
    const char *token;
    const char *name;
    /*
     * For a keyword that names the property to compare (such as value or version): the name of the
     * JSON field that holds the value to compare with. Not set for other keywords.
     */
    const char *operand;
    /* True if the keyword names an operation that applies to a key prefix. */
    bool is_prefix;
};

static const struct keyword parts[] = {
    {"if", .name = "compare"},
    {"then", .name = "success"},
    {"else", .name = "failure"},
    {0},
};

static const struct keyword targets[] = {
    {"value", "VALUE", .operand = "value"},
    {"version", "VERSION", .operand = "version"},
    {"create", "CREATE", .operand = "create_revision"},
    {"mod", "MOD", .operand = "mod_revision"},
    {"lease", "LEASE", .operand = "lease"},
    {0},
};

static const struct keyword relations[] = {
    {"=", .name = "EQUAL"},
    {"!=", .name = "NOT_EQUAL"},
    {"<", .name = "LESS"},
    {">", .name = "GREATER"},
    {0},
};

static const struct keyword operations[] = {
    {"get", "request_range", .is_prefix = false},
    {"list", "request_range", .is_prefix = true},
    {"del", "request_delete_range", .is_prefix = false},
    {"del-prefix", "request_delete_range", .is_prefix = true},
    {0},
};

static bool token_is(const struct line *line, size_t position, const char *token)
{
    return position < line->count && bytes_compare(line->tokens[position], bytes_of(token)) == 0;
}

static const struct keyword *find(const struct line *line, size_t position,
                                  const struct keyword *table)
{
    while (table->token != NULL && !token_is(line, position, table->token)) {
        table++;
    }
    return table->token != NULL ? table : NULL;
}

static bool parse_operand(const struct line *line, json_t **out)
{
    const struct bytes token = line->tokens[4];
    uint64_t number = 0;
    bool is_valid;

    if (token_is(line, 1, "value")) {
        *out = message_bytes(token);
        return true;
    }
    if (token_is(line, 1, "lease")) {
        is_valid = token_is(line, 4, "0") || record_lease_parse(token, &number);
    } else {
        is_valid = ms_decimal_parse(token.data, token.len_bytes, &number) && number <= INT64_MAX;
    }
    if (is_valid) {
        *out = message_number(number);
    }
    return is_valid;
}

static int parse_condition(const struct line *line, json_t **out, struct ms_err *err)
{
    const struct keyword *target = find(line, 1, targets);
    const struct keyword *relation = find(line, 3, relations);
    json_t *operand;

    if (line->count != 5 || target == NULL || relation == NULL || !parse_operand(line, &operand)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "expected a condition: value|version|create|mod|lease KEY =|!=|<|> "
                          "OPERAND");
    }
    *out = json_pack("{so ss ss so}", "key", message_bytes(line->tokens[2]), "target", target->name,
                     "result", relation->name, target->operand, operand);
    return MS_OK;
}

static int parse_operation(const struct line *line, json_t **out, struct ms_err *err)
{
    const struct keyword *operation = find(line, 1, operations);
    const struct bytes key = line->tokens[2];
    uint64_t lease = 0;

    if (token_is(line, 2, "")) {
        return ms_err_set(err, MS_EUSAGE, 0, "the key is empty");
    }
    if (operation != NULL && line->count == 3) {
        *out = json_pack("{so}", operation->name,
                         operation->is_prefix ? message_prefix(key) : message_key(key));
        return MS_OK;
    }
    if (token_is(line, 1, "put") &&
        (line->count == 4 || (line->count == 5 && record_lease_parse(line->tokens[4], &lease)))) {
        *out = json_pack("{so}", "request_put", message_put(key, line->tokens[3], lease));
        return MS_OK;
    }
    return ms_err_set(err, MS_EUSAGE, 0,
                      "expected an operation: get|list|del|del-prefix KEY, or put KEY VALUE "
                      "[LEASE]");
}

/*
 * Splits text into tokens, decoding them into buf, which must be as large as text. A comment line
 * yields no tokens. Returns false for invalid quotes or escapes.
 */
static bool split(struct bytes text, char *buf, struct line *line)
{
    for (; line->count <= TOKENS_MAX; line->count++) {
        struct bytes *token = &line->tokens[line->count];
        const int rc = quote_next_token(&text, buf, token);

        if (rc != MS_OK || (line->count == 0 && token->len_bytes > 0 && token->data[0] == '#')) {
            return rc != MS_EINVAL;
        }
        buf += token->len_bytes;
    }
    return true;
}

static int add_line(json_t *request, const struct line *line, struct ms_err *err)
{
    const struct keyword *part = find(line, 0, parts);
    json_t *item = NULL;
    json_t *list;
    int rc;

    if (part == NULL) {
        return ms_err_set(err, MS_EUSAGE, 0, "a line must start with if, then or else");
    }
    list = json_object_get(request, part->name);
    if (json_array_size(list) == MS_TXN_TREE_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "the transaction has more than %d \"%s\" lines",
                          MS_TXN_TREE_MAX, part->token);
    }
    rc = token_is(line, 0, "if") ? parse_condition(line, &item, err)
                                 : parse_operation(line, &item, err);
    if (rc == MS_OK && json_array_append_new(list, item) != 0) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return rc;
}

static int add_lines(json_t *request, struct bytes text, char *buf, struct ms_err *err)
{
    bool is_empty = true;

    for (size_t at = 0, number = 1; at < text.len_bytes; number++) {
        const char *begin = text.data + at;
        const char *end = memchr(begin, '\n', text.len_bytes - at);
        const struct bytes one = {begin, end != NULL ? (size_t)(end - begin) : text.len_bytes - at};
        struct line line = {.count = 0};
        struct ms_err why;
        int rc = MS_OK;

        if (!split(one, buf, &line)) {
            rc = ms_err_set(&why, MS_EUSAGE, 0, "invalid quotes or escapes");
        } else if (line.count > 0) {
            rc = add_line(request, &line, &why);
            is_empty = false;
        }
        if (rc != MS_OK) {
            return ms_err_set(err, rc, 0, "line %zu: %s", number, why.text);
        }
        at += one.len_bytes + 1;
    }
    return is_empty ? ms_err_set(err, MS_EUSAGE, 0, "the transaction is empty") : MS_OK;
}

int txn_parser_parse(struct bytes text, json_t **request, struct ms_err *err)
{
    json_t *made = json_pack("{s[] s[] s[]}", "compare", "success", "failure");
    char *buf = malloc(text.len_bytes + 1);
    const int rc = made != NULL && buf != NULL ? add_lines(made, text, buf, err)
                                               : ms_err_set(err, MS_ENOMEM, 0, "out of memory");

    if (rc == MS_OK) {
        *request = json_incref(made);
    }
    free(buf);
    json_decref(made);
    return rc;
}
