#include "supervisor/backup/s3_signature.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ALGORITHM          "AWS4-HMAC-SHA256"
#define HEX_BYTES          (2 * SHA256_DIGEST_LENGTH + 1)
#define TEXT_BYTES         384
#define SIGNED_HEADERS_MAX (S3_HTTP_HEADERS_MAX - 1)

static bool hash(const void *data, size_t len_bytes, char dst[static HEX_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];

    return SHA256(data, len_bytes, digest) != NULL &&
           sodium_bin2hex(dst, HEX_BYTES, digest, sizeof(digest)) != NULL;
}

static int compare_headers(const void *left, const void *right)
{
    const struct fetch_header *a = left;
    const struct fetch_header *b = right;

    return strcmp(a->name != NULL ? a->name : "", b->name != NULL ? b->name : "");
}

/* Hashes the canonical request, and appends the names of its headers to `names`. */
static bool hash_request(const struct s3_http_request *request, const char *path,
                         const char *body_hash, char names[static TEXT_BYTES],
                         char dst[static HEX_BYTES])
{
    const char *query = strchrnul(path, '?');
    char *text = NULL;
    size_t len_bytes;
    FILE *stream = open_memstream(&text, &len_bytes);
    bool is_done;

    if (stream == NULL) {
        return false;
    }
    (void)fprintf(stream, "%s\n%.*s\n%s\n", request->method, (int)(query - path), path,
                  *query == '?' ? query + 1 : "");
    for (size_t i = 0; i < SIGNED_HEADERS_MAX; i++) {
        const struct fetch_header *header = &request->headers[i];
        const size_t used_bytes = strlen(names);

        if (header->value != NULL && header->value[0] != '\0') {
            (void)fprintf(stream, "%s:%s\n", header->name, header->value);
            (void)snprintf(names + used_bytes, TEXT_BYTES - used_bytes, "%s%s",
                           used_bytes > 0 ? ";" : "", header->name);
        }
    }
    (void)fprintf(stream, "\n%s\n%s", names, body_hash);
    is_done = fclose(stream) == 0 && text != NULL && hash(text, len_bytes, dst);
    free(text);
    return is_done;
}

/* Computes a chain of HMACs, in which each result is the key for the next step. */
static bool sign(const struct s3_http_request *request, const char *day, const char *text,
                 char dst[static HEX_BYTES])
{
    const char *const steps[] = {day, request->region, "s3", "aws4_request", text};
    uint8_t key[TEXT_BYTES];
    unsigned key_bytes = (unsigned)snprintf((char *)key, sizeof(key), "AWS4%s", request->secret);
    bool is_done = key_bytes < sizeof(key);

    for (size_t i = 0; is_done && i < sizeof(steps) / sizeof(steps[0]); i++) {
        is_done = HMAC(EVP_sha256(), key, (int)key_bytes, (const uint8_t *)steps[i],
                       strlen(steps[i]), key, &key_bytes) != NULL;
    }
    (void)sodium_bin2hex(dst, HEX_BYTES, key, SHA256_DIGEST_LENGTH);
    explicit_bzero(key, sizeof(key));
    return is_done;
}

bool s3_signature_add(struct s3_http_request *request, time_t now, struct s3_signature *out)
{
    struct fetch_header *added = &request->headers[S3_HTTP_HEADERS_MAX - 4];
    const char *host = strchrnul(request->url, ':') + strlen("://");
    const char *path = strchrnul(host, '/');
    char names[TEXT_BYTES] = "";
    char text[TEXT_BYTES];
    char day[sizeof("20130524")];
    char scope[128];
    char hex[HEX_BYTES];
    struct tm utc;

    (void)strftime(out->date, sizeof(out->date), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    (void)snprintf(day, sizeof(day), "%.8s", out->date);
    (void)snprintf(scope, sizeof(scope), "%s/%s/s3/aws4_request", day, request->region);
    (void)snprintf(out->host, sizeof(out->host), "%.*s", (int)(path - host), host);
    added[0] = (struct fetch_header){"host", out->host};
    added[1] = (struct fetch_header){"x-amz-content-sha256", out->body_hash};
    added[2] = (struct fetch_header){"x-amz-date", out->date};
    added[3] = (struct fetch_header){"Authorization", out->authorization};
    qsort(request->headers, SIGNED_HEADERS_MAX, sizeof(*added), compare_headers);
    if (!hash(request->body, request->body_bytes, out->body_hash) ||
        !hash_request(request, path, out->body_hash, names, hex)) {
        return false;
    }
    (void)snprintf(text, sizeof(text), ALGORITHM "\n%s\n%s\n%s", out->date, scope, hex);
    return sign(request, day, text, hex) &&
           (size_t)snprintf(out->authorization, sizeof(out->authorization),
                            ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s",
                            request->key_id, scope, names, hex) < sizeof(out->authorization);
}
