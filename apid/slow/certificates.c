#include "apid/slow/certificates.h"

#include <netdb.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/tls/names.h"

static uint64_t now_s(void)
{
    return ms_clock_wall_ms() / 1000;
}

static size_t count_of(const struct certificate_table *table)
{
    return MIN(table->count, CERTIFICATE_ROWS_MAX);
}

void certificates_take_over(struct certificate_table *table)
{
    for (size_t i = 0; i < count_of(table); i++) {
        if (table->rows[i].connections > 0) {
            table->rows[i].connections = 0;
            table->rows[i].last_seen_s = now_s();
        }
    }
}

/* Copies the common name into zeroed memory. */
static void copy_name(char *dst, size_t capacity_bytes, const X509 *certificate)
{
    size_t len_bytes = 0;
    const char *name = ms_tls_user_name(certificate, &len_bytes);

    if (name != NULL) {
        memcpy(dst, name, MIN(len_bytes, capacity_bytes));
    }
}

/* Returns the position for a new row, or CERTIFICATE_ROWS_MAX. */
static size_t make_space(struct certificate_table *table)
{
    size_t oldest = CERTIFICATE_ROWS_MAX;

    if (table->count < CERTIFICATE_ROWS_MAX) {
        return table->count++;
    }
    table->is_incomplete = true;
    for (size_t i = 0; i < CERTIFICATE_ROWS_MAX; i++) {
        if (table->rows[i].connections == 0 &&
            (oldest == CERTIFICATE_ROWS_MAX ||
             table->rows[i].last_seen_s < table->rows[oldest].last_seen_s)) {
            oldest = i;
        }
    }
    return oldest;
}

void *certificates_connect(struct certificate_table *table, const SSL *session,
                           const struct sockaddr *address)
{
    const STACK_OF(X509) *chain = SSL_get0_verified_chain(session);
    const X509 *ca = sk_X509_value(chain, sk_X509_num(chain) - 1);
    struct certificate_holder who = {0};
    uint64_t checksum;
    size_t at = 0;

    if (ca == NULL || X509_digest(ca, EVP_sha256(), who.ca_sha256, NULL) != 1) {
        table->is_incomplete = true;
        return NULL;
    }
    copy_name(who.ca, sizeof(who.ca), ca);
    copy_name(who.name, sizeof(who.name), SSL_get0_peer_certificate(session));
    /* The host stays empty for a Unix-domain socket. */
    (void)getnameinfo(address, sizeof(struct sockaddr_in6), who.host, sizeof(who.host), NULL, 0,
                      NI_NUMERICHOST);
    checksum = XXH3_64bits(&who, sizeof(who));
    while (at < count_of(table) && table->checksums[at] != checksum) {
        at++;
    }
    if (at == count_of(table)) {
        at = make_space(table);
        if (at == CERTIFICATE_ROWS_MAX) {
            return NULL;
        }
        table->rows[at] = (struct certificate_row){.who = who};
        table->checksums[at] = checksum;
    }
    table->rows[at].connections++;
    return &table->rows[at];
}

void certificates_disconnect(void *row)
{
    ((struct certificate_row *)row)->last_seen_s = now_s();
    ((struct certificate_row *)row)->connections--;
}

#define TEXT_OF(array) ms_bytes_of(array, strnlen(array, sizeof(array)))

int certificates_report(const struct certificate_table *table, struct v3_arena *arena,
                        struct v3_clients_response *out)
{
    const size_t count = count_of(table);
    struct certificate_row *rows = v3_arena_alloc(arena, (count + 1) * sizeof(*rows));
    struct v3_certificate_use *uses =
        v3_arena_alloc(arena, (out->clients.count + count + 1) * sizeof(*uses));

    if (rows == NULL || uses == NULL) {
        return MS_ENOMEM;
    }
    for (size_t i = 0; i < out->clients.count; i++) {
        uses[i] = out->clients.items[i];
    }
    out->clients.items = uses;
    out->is_incomplete |= table->is_incomplete;
    memcpy(rows, table->rows, count * sizeof(*rows));
    for (size_t i = 0; i < count; i++) {
        const struct certificate_holder *who = &rows[i].who;

        if (table->checksums[i] == XXH3_64bits(who, sizeof(*who))) {
            uses[out->clients.count++] = (struct v3_certificate_use){
                .name = TEXT_OF(who->name),
                .host = TEXT_OF(who->host),
                .ca = TEXT_OF(who->ca),
                .ca_sha256 = ms_bytes_of(who->ca_sha256, sizeof(who->ca_sha256)),
                .connections = rows[i].connections,
                .last_seen_s = rows[i].connections > 0 ? now_s() : rows[i].last_seen_s};
        }
    }
    return MS_OK;
}
