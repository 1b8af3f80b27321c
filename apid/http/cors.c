/*
 * cors: which pages of other origins may read answers (WHATWG Fetch 3.2, "CORS protocol").
 *
 * Only browsers name an origin, so other clients pay one look through their headers.
 */
#include <string.h>

#include "apid/http/private.h"

#define PREFLIGHT_LASTS_S "600"

static void add(h2o_mem_pool_t *pool, h2o_headers_t *headers, const char *name, const char *value)
{
    h2o_add_header_by_str(pool, headers, name, strlen(name), 0, NULL, value, strlen(value));
}

bool http_is_preflight(struct http_exchange exchange, const struct request_input *input)
{
    return h2o_memis(input->method.data, input->method.len_bytes, H2O_STRLIT("OPTIONS")) &&
           http_header(exchange, "access-control-request-method").data != NULL;
}

void http_add_cors(const struct http_server *server, h2o_mem_pool_t *pool,
                   const h2o_headers_t *request, h2o_headers_t *headers)
{
    const ssize_t at = h2o_find_header_by_str(request, H2O_STRLIT("origin"), -1);
    const char *allowed = server->options.origins;

    if (at < 0) {
        return;
    }
    if (strcmp(allowed, "*") != 0) {
        const h2o_iovec_t origin = request->entries[at].value;

        if (!h2o_contains_token(allowed, strlen(allowed), origin.base, origin.len, ',')) {
            return;
        }
        allowed = h2o_strdup(pool, origin.base, origin.len).base;
        add(pool, headers, "vary", "origin");
    }
    add(pool, headers, "access-control-allow-origin", allowed);
    add(pool, headers, "access-control-allow-methods", "*");
    add(pool, headers, "access-control-allow-headers", "*, authorization");
    add(pool, headers, "access-control-expose-headers", "*");
    add(pool, headers, "access-control-max-age", PREFLIGHT_LASTS_S);
}
