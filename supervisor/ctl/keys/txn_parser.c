#include "supervisor/ctl/keys/txn_parser.h"

#include <string.h>

#include "common/base/decimal.h"
#include "common/base/text.h"
#include "common/kv/op.h"
#include "supervisor/ctl/client/query.h"
#include "supervisor/ctl/client/record.h"
#include "supervisor/ctl/keys/quote.h"

#define TOKENS_MAX 5

struct line {
    struct ms_bytes tokens[TOKENS_MAX + 1];
    size_t count;
};

/* A keyword and its meaning in the etcd API. Each table of keywords ends with a zeroed row. */
struct keyword {
    const char *token;
    int32_t value;  /* The value of an enum field. */
    uint32_t which; /* The case of a ONE_OF field. */
    bool is_prefix; /* True for an operation that applies to a key prefix. */
};

static const struct keyword targets[] = {
    {"value", V3_COMPARE_VALUE, .which = V3_OPERAND_VALUE},
    {"version", V3_COMPARE_VERSION, .which = V3_OPERAND_VERSION},
    {"create", V3_COMPARE_CREATE, .which = V3_OPERAND_CREATE},
    {"mod", V3_COMPARE_MOD, .which = V3_OPERAND_MOD},
    {"lease", V3_COMPARE_LEASE, .which = V3_OPERAND_LEASE},
    {0},
};

static const struct keyword relations[] = {
    {"=", .value = V3_COMPARE_EQUAL},
    {"!=", .value = V3_COMPARE_NOT_EQUAL},
    {"<", .value = V3_COMPARE_LESS},
    {">", .value = V3_COMPARE_GREATER},
    {0},
};

static const struct keyword operations[] = {
    {"get", .which = V3_REQUEST_RANGE},
    {"list", .which = V3_REQUEST_RANGE, .is_prefix = true},
    {"del", .which = V3_REQUEST_DELETE_RANGE},
    {"del-prefix", .which = V3_REQUEST_DELETE_RANGE, .is_prefix = true},
    {0},
};

static bool token_is(const struct line *line, size_t position, const char *token)
{
    return position < line->count && ms_bytes_equal_text(line->tokens[position], token);
}

static const struct keyword *find(const struct line *line, size_t position,
                                  const struct keyword *table)
{
    while (table->token != NULL && !token_is(line, position, table->token)) {
        table++;
    }
    return table->token != NULL ? table : NULL;
}

static bool parse_operand(const struct line *line, struct v3_compare *out)
{
    const struct ms_bytes token = line->tokens[4];
    uint64_t number = 0;
    bool is_valid;

    if (token_is(line, 1, "value")) {
        out->value = token;
        return true;
    }
    if (token_is(line, 1, "lease")) {
        is_valid = token_is(line, 4, "0") || record_lease_parse(token, &number);
    } else {
        is_valid = ms_decimal_parse(ms_bytes_chars(token), token.len_bytes, &number) &&
                   number <= INT64_MAX;
    }
    /* All numeric operands share one place in the union. */
    out->version = (int64_t)number;
    return is_valid;
}

static int parse_condition(const struct line *line, struct v3_compare *out, struct ms_err *err)
{
    const struct keyword *target = find(line, 1, targets);
    const struct keyword *relation = find(line, 3, relations);

    if (line->count != 5 || target == NULL || relation == NULL || !parse_operand(line, out)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "expected a condition: value|version|create|mod|lease KEY =|!=|<|> "
                          "OPERAND");
    }
    out->key = line->tokens[2];
    out->result = relation->value;
    out->target = target->value;
    out->which = target->which;
    return MS_OK;
}

/* Storage for the request of one operation. */
union operation {
    struct v3_range_request range;
    struct v3_delete_range_request delete_range;
    struct v3_put_request put;
};

static int parse_operation(const struct line *line, struct v3_arena *arena,
                           struct v3_request_op *out, struct ms_err *err)
{
    const struct keyword *operation = find(line, 1, operations);
    const struct ms_bytes key = line->tokens[2];
    union operation *request = v3_arena_alloc(arena, sizeof(*request));
    uint64_t lease = 0;

    if (request == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    if (token_is(line, 2, "")) {
        return ms_err_set(err, MS_EUSAGE, 0, "the key is empty");
    }
    if (operation != NULL && line->count == 3) {
        struct query keys = operation->is_prefix ? query_prefix(key) : query_key(key);
        const int rc = query_resolve(&keys, arena, err);

        out->which = operation->which;
        if (out->which == V3_REQUEST_RANGE) {
            request->range = keys.request;
            out->request_range = &request->range;
        } else {
            request->delete_range = (struct v3_delete_range_request){
                .key = keys.request.key, .range_end = keys.request.range_end};
            out->request_delete_range = &request->delete_range;
        }
        return rc;
    }
    if (token_is(line, 1, "put") &&
        (line->count == 4 || (line->count == 5 && record_lease_parse(line->tokens[4], &lease)))) {
        request->put =
            (struct v3_put_request){.key = key, .value = line->tokens[3], .lease = (int64_t)lease};
        *out = (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &request->put};
        return MS_OK;
    }
    return ms_err_set(err, MS_EUSAGE, 0,
                      "expected an operation: get|list|del|del-prefix KEY, or put KEY VALUE "
                      "[LEASE]; put a key or value with spaces in double quotes");
}

/* A key or a value may start with #, so a comment can begin only where neither is expected. */
static bool may_start_comment(const struct line *line)
{
    const size_t needed = token_is(line, 0, "if") ? 5 : token_is(line, 1, "put") ? 4 : 3;

    return line->count == 0 || line->count >= needed;
}

/*
 * Splits text into tokens, decoding them into buf, which must be as large as text. A comment
 * yields no tokens. Returns false for invalid quotes or escapes.
 */
static bool split(struct ms_bytes text, char *buf, struct line *line)
{
    for (; line->count <= TOKENS_MAX; line->count++) {
        struct ms_bytes *token = &line->tokens[line->count];
        const int rc = quote_next_token(&text, buf, token);

        if (rc != MS_OK || (may_start_comment(line) && ms_bytes_starts_with(*token, "#"))) {
            return rc != MS_EINVAL;
        }
        buf += token->len_bytes;
    }
    return true;
}

static int add_line(struct message *request, const struct line *line, struct ms_err *err)
{
    struct v3_txn_request *txn = request->fields;
    const bool is_condition = token_is(line, 0, "if");
    struct v3_list *list = (struct v3_list *)&txn->compare;
    void *item;

    if (token_is(line, 0, "then")) {
        list = (struct v3_list *)&txn->success;
    } else if (token_is(line, 0, "else")) {
        list = (struct v3_list *)&txn->failure;
    } else if (!is_condition) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "a line must start with if, then or else, and an ASCII space");
    }
    if (list->count == MS_TXN_TREE_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "the transaction has more than %d \"%.*s\" lines",
                          MS_TXN_TREE_MAX, (int)line->tokens[0].len_bytes,
                          ms_bytes_chars(line->tokens[0]));
    }
    item = v3_list_add(&request->arena, list,
                       is_condition ? sizeof(struct v3_compare) : sizeof(struct v3_request_op));
    if (item == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return is_condition ? parse_condition(line, item, err)
                        : parse_operation(line, &request->arena, item, err);
}

/* The request points into buf, which must be as large as text. */
static int add_lines(struct message *request, struct ms_bytes text, char *buf, struct ms_err *err)
{
    bool is_empty = true;
    struct ms_bytes one;

    MS_TRY(ms_text_begin(&text, "the input", err));
    for (size_t number = 1; ms_text_take_line(&text, &one); number++) {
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
        buf += one.len_bytes;
    }
    return is_empty ? ms_err_set(err, MS_EUSAGE, 0, "the transaction is empty") : MS_OK;
}

int txn_parser_parse(struct ms_bytes text, struct message *request, struct ms_err *err)
{
    char *buf = message_reset(request, &v3_txn_request_type) != NULL
                    ? v3_arena_alloc(&request->arena, text.len_bytes + 1)
                    : NULL;

    return buf != NULL ? add_lines(request, text, buf, err)
                       : ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}
