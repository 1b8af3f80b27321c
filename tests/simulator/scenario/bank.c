#include "tests/simulator/scenario/bank.h"

#include <sys/param.h>

#include "supervisor/ctl/client/scan.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define PREFIX "/bank/"

enum {
    ACCOUNTS = 6,
    OPENING_BALANCE = 100,
    TEXT_BYTES = 32
};

struct accounts {
    int64_t balances[ACCOUNTS];
    uint64_t mod_revisions[ACCOUNTS];
    uint64_t revision;
};

/* A put of a number, with the memory that it points to. */
struct put {
    char key[TEXT_BYTES];
    char value[TEXT_BYTES];
    struct v3_put_request request;
};

static struct teller {
    pthread_t thread;
    struct client client;
    uint64_t random;
    uint8_t *ballast;
} tellers[BANK_TELLERS];

static struct ledger ledgers[BANK_TELLERS];
static unsigned transfers;

static struct v3_request_op put_number(struct put *put, int64_t number)
{
    files_path(put->value, sizeof(put->value), "%" PRId64, number);
    put->request = (struct v3_put_request){.key = ms_bytes_of_text(put->key),
                                           .value = ms_bytes_of_text(put->value)};
    return (struct v3_request_op){.which = V3_REQUEST_PUT, .request_put = &put->request};
}

static struct v3_request_op put_balance(struct put *put, size_t account, int64_t balance)
{
    files_path(put->key, sizeof(put->key), PREFIX "%zu", account);
    return put_number(put, balance);
}

/* Lists the accounts in pages, and checks the result. Returns false if a request fails. */
static bool list_accounts(struct client *client, uint64_t first_page_keys, struct accounts *out)
{
    const uint64_t known_revision = machine_newest_revision;
    const struct record *record;
    struct scan scan;
    struct ms_err err;
    size_t count = 0;
    int64_t total = 0;
    int rc;

    scan_init(&scan, client, query_prefix(ms_bytes_of_text(PREFIX)));
    scan.page_keys = first_page_keys;
    while ((rc = scan_next(&scan, &record, &err)) == MS_OK && record != NULL) {
        check_that(count < ACCOUNTS, "wrong list: it has too many accounts");
        out->balances[count] = strtoll(ms_bytes_chars(record->value), NULL, 10);
        out->mod_revisions[count] = record->mod_revision;
        total += out->balances[count++];
    }
    out->revision = scan.revision;
    scan_fini(&scan);
    if (!rpc_note(client, "list " PREFIX, rc, &err)) {
        return false;
    }
    check_that(count == ACCOUNTS && total == (int64_t)ACCOUNTS * OPENING_BALANCE,
               "wrong list: %zu accounts hold %" PRId64 " at revision %" PRIu64, count, total,
               out->revision);
    check_that(out->revision >= known_revision, "stale list: revision %" PRIu64 " after %" PRIu64,
               out->revision, known_revision);
    return true;
}

/* Sends a transaction whose last operation, in both branches, this function sets to a receipt. */
static void commit(struct teller *teller, struct v3_txn_request *request)
{
    struct ledger *ledger = &ledgers[teller - tellers];
    struct ledger_key *entry = ledger_add(ledger);
    struct v3_request_op *last = &request->success.items[request->success.count - 1];
    struct put receipt;
    struct ms_err err;
    int rc;

    ledger_path(ledger, ledger->count - 1, receipt.key, sizeof(receipt.key));
    *last = put_number(&receipt, 1);
    request->failure.items = last;
    request->failure.count = 1;
    rc = client_invoke(&teller->client, CLIENT_ONCE, V3_CALL_TXN, request, &err);
    if (rpc_note(&teller->client, receipt.key, rc, &err)) {
        const struct v3_txn_response *response = teller->client.response.fields;

        *entry = (struct ledger_key){
            .value = 1, .version = 1, .revision = message_header_revision(response->header)};
        machine_newest_revision = MAX(machine_newest_revision, entry->revision);
        transfers += response->succeeded && request->compare.count > 0;
    } else if (rc == MS_ETIMEDOUT) {
        entry->unknown = 1;
    }
}

static void transfer(struct teller *teller, const struct accounts *accounts)
{
    const size_t from = test_random_below(&teller->random, ACCOUNTS);
    const size_t to = (from + check_random_between(&teller->random, 1, ACCOUNTS - 1)) % ACCOUNTS;
    const int64_t amount = (int64_t)check_random_between(&teller->random, 1, OPENING_BALANCE);
    /* This key has no leading slash, so the watches need not parse its large values. */
    struct v3_put_request ballast = {
        .key = ms_bytes_of_text("ballast"),
        .value = {teller->ballast, test_random_below(&teller->random, config.ballast_bytes)}};
    struct put debit;
    struct put credit;
    struct v3_request_op operations[4] = {
        put_balance(&debit, from, accounts->balances[from] - amount),
        put_balance(&credit, to, accounts->balances[to] + amount),
        {.which = V3_REQUEST_PUT, .request_put = &ballast},
    };
    struct v3_compare unchanged[] = {
        message_compare_revision(ms_bytes_of_text(debit.key), accounts->mod_revisions[from]),
        message_compare_revision(ms_bytes_of_text(credit.key), accounts->mod_revisions[to]),
    };

    commit(teller, &(struct v3_txn_request){.compare = {unchanged, COUNT_OF(unchanged)},
                                            .success = {operations, COUNT_OF(operations)}});
}

static void *run_teller(void *ctx)
{
    struct teller *teller = ctx;

    while (!task_clients_stop || transfers == 0) {
        struct accounts accounts;
        const bool has_list = list_accounts(
            &teller->client, check_random_between(&teller->random, 1, ACCOUNTS + 4), &accounts);

        if (has_list) {
            machine_newest_revision = MAX(machine_newest_revision, accounts.revision);
        }
        /* A pause at this point makes the tellers conflict. */
        task_sleep_ms(test_random_below(&teller->random, config.pause_max_ms));
        if (has_list) {
            transfer(teller, &accounts);
        }
        if (task_one_in(&teller->random, 10)) {
            client_next_endpoint(&teller->client);
        }
    }
    return NULL;
}

static void open_accounts(struct teller *teller)
{
    struct v3_put_request canary = {.key = ms_bytes_of_text(CONFIG_CANARY_KEY),
                                    .value = ms_bytes_of_text(CONFIG_CANARY_VALUE)};
    struct v3_request_op operations[ACCOUNTS + 2] = {
        [ACCOUNTS] = {.which = V3_REQUEST_PUT, .request_put = &canary}};
    struct put balances[ACCOUNTS];

    for (size_t i = 0; i < ACCOUNTS; i++) {
        operations[i] = put_balance(&balances[i], i, OPENING_BALANCE);
    }
    commit(teller, &(struct v3_txn_request){.success = {operations, COUNT_OF(operations)}});
    check_that(machine_newest_revision > 0, "cannot create the accounts");
}

void bank_start(uint64_t random)
{
    for (unsigned i = 0; i < BANK_TELLERS; i++) {
        struct teller *teller = &tellers[i];

        teller->random = test_random(&random);
        teller->ballast = malloc(config.ballast_bytes);
        check_that(teller->ballast != NULL, "no memory for a value");
        for (size_t j = 0; j < config.ballast_bytes; j++) {
            teller->ballast[j] = (uint8_t)test_random(&random);
        }
        ledger_init(&ledgers[i], i);
        rpc_init(&teller->client, RPC_ANY_MEMBER, "tester");
        if (i == 0) {
            open_accounts(teller);
        }
        teller->thread = task_start(run_teller, teller);
    }
}

struct ledger *bank_finish(void)
{
    TASK_AWAIT(transfers > 0, CONFIG_RECOVERY_MS, "no transfer succeeds");
    for (size_t i = 0; i < BANK_TELLERS; i++) {
        (void)pthread_join(tellers[i].thread, NULL);
        client_fini(&tellers[i].client);
        free(tellers[i].ballast);
    }
    task_note("count: %u transfers", transfers);
    return ledgers;
}

static void check_receipts(const struct ledger *ledger, const struct records *copies,
                           uint64_t revision, bool may_renumber)
{
    for (size_t i = 0; i < ledger->count; i++) {
        const struct ledger_key *entry = &ledger->keys[i];
        bool is_missing = entry->version > 0 && entry->revision <= revision;
        char key[TEXT_BYTES];

        ledger_path(ledger, i, key, sizeof(key));
        for (size_t j = 0; is_missing && j < copies->count; j++) {
            is_missing = (copies->at[j].mod_revision != entry->revision && !may_renumber) ||
                         !ms_bytes_equal_text(copies->at[j].key, key);
        }
        check_that(!is_missing, "incomplete copy: it lacks %s at revision %" PRIu64, key,
                   entry->revision);
    }
}

void bank_check_copy(int host, uint64_t revision, bool may_renumber)
{
    struct accounts accounts;
    struct page page = {0};
    struct client client;
    struct ms_err err;

    rpc_init(&client, HOST_BIT(host), "tester");
    /* Without a revision jump, this list would count as stale. */
    check_that(list_accounts(&client, ACCOUNTS, &accounts) &&
                   scan_page(&client, query_prefix(ms_bytes_of_text("/")), &page, &err) == MS_OK,
               "the copy does not serve: host %d", host);
    for (size_t i = 0; i < BANK_TELLERS; i++) {
        check_receipts(&ledgers[i], &page.records, revision, may_renumber);
    }
    records_fini(&page.records);
    client_fini(&client);
}
