/*
 * Sends every RPC, as JSON and as gRPC, and every REST request with every kind of identity.
 *
 * The node uses TLS, so that the client can negotiate HTTP/2. The roles apply to the prefix "/t".
 * Requests that would disrupt the node are deliberately given invalid arguments. The node checks
 * permissions before arguments, so the response still shows whether the user was authorized.
 */
#include "apid/rest/request.h"
#include "tests/support/users.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(auth_routes);

/* The rights that a request needs, or that a user has. */
enum right {
    PUBLIC = 0,
    USER = 1,
    READ = USER | 2,
    WRITE = USER | 4,
    BOTH = READ | WRITE,
    ROOT = BOTH | 8
};

enum method_id {
#define CALL(id, service, method, request, response, streaming, path, alias, ...) ID_##id,
#include "common/v3/calls.def"
    METHOD_COUNT
};

static const struct {
    const char *grpc_path;
    const char *json_paths[2];
} methods[] = {
#define CALL(id, service, method, request, response, streaming, path, alias, ...) \
    {"/" service "/" method, {path, alias}},
#include "common/v3/calls.def"
};

struct rpc_case {
    enum method_id id;
    enum right needs;
    const char *json;  /* The request in the notation of users_json(). */
    const char *proto; /* The same request in protobuf. */
    const char *error; /* A part of the error that a permitted user gets, or NULL for success. */
};

#define NO_USER "user name not found"
#define NO_ROLE "role name not found"
#define LEADER  "{'leader':{'key':</tx>,'rev':5}}", "\012\007\022\003/tx\030\005"

/* clang-format off */
static const struct rpc_case rpc_cases[] = {
    {ID_RANGE, READ, "{'key':</t>}", "\012\002/t", NULL},
    {ID_RANGE, ROOT, "{'key':</t>,'range_end':</v>}", "\012\002/t\022\002/v", NULL},
    {ID_RANGE_STREAM, READ, NULL, "\012\002/t", NULL},
    {ID_RANGE_STREAM, ROOT, NULL, "\012\002/t\022\002/v", NULL},
    {ID_PUT, WRITE, "{'key':</t>}", "\012\002/t", NULL},
    {ID_PUT, BOTH, "{'key':</t>,'prev_kv':true}", "\012\002/t\040\001", NULL},
    {ID_DELETE_RANGE, WRITE, "{'key':</tx>}", "\012\003/tx", NULL},
    {ID_DELETE_RANGE, BOTH, "{'key':</tx>,'prev_kv':true}", "\012\003/tx\030\001", NULL},
    {ID_TXN, READ, "{'compare':[{'key':</t>}]}", "\012\004\032\002/t", NULL},
    {ID_TXN, WRITE, "{'failure':[{'request_txn':{'success':[{'request_put':{'key':</t>}}]}}]}",
     "\032\012\042\010\022\006\022\004\012\002/t", NULL},
    {ID_COMPACT, ROOT, "{'revision':2097151}", "\010\377\377\177", "future revision"},
    {ID_WATCH, READ, "{'create_request':{'key':</t>}}", "\012\004\012\002/t", NULL},
    {ID_LEASE_GRANT, USER, "{'TTL':100}", "\010\144", NULL},
    {ID_LEASE_REVOKE, WRITE, "{'ID':1}", "\010\001", NULL},
    {ID_LEASE_KEEP_ALIVE, WRITE, "{'ID':1}", "\010\001", NULL},
    {ID_LEASE_TIME_TO_LIVE, USER, "{'ID':1}", "\010\001", NULL},
    {ID_LEASE_TIME_TO_LIVE, READ, "{'ID':1,'keys':true}", "\010\001\020\001", NULL},
    {ID_LEASE_LEASES, READ, "{}", "", NULL},
    {ID_MEMBER_ADD, ROOT, "{}", "", "URLs are invalid"},
    {ID_MEMBER_REMOVE, ROOT, "{'ID':9}", "\010\011", "member not found"},
    {ID_MEMBER_UPDATE, ROOT, "{}", "", "URLs are invalid"},
    {ID_MEMBER_LIST, USER, "{}", "", NULL},
    {ID_MEMBER_PROMOTE, ROOT, "{'ID':9}", "\010\011", "member not found"},
    {ID_ALARM, USER, "{}", "", NULL},
    {ID_ALARM, USER, "{'alarm':9}", "\030\011", NULL},
    {ID_ALARM, ROOT, "{'action':2,'alarm':1}", "\010\002\030\001", NULL},
    {ID_STATUS, USER, "{}", "", NULL},
    {ID_DEFRAGMENT, ROOT, "{}", "", NULL},
    {ID_HASH, ROOT, "{}", "", NULL},
    {ID_HASH_KV, ROOT, "{}", "", NULL},
    {ID_SNAPSHOT, ROOT, "{}", "", NULL},
    {ID_MOVE_LEADER, ROOT, "{}", "", "bad leader transferee"},
    {ID_DOWNGRADE, ROOT, "{}", "", "invalid downgrade target"},
    {ID_LOCK, BOTH, "{'name':</t/l>,'lease':2}", "\012\004/t/l\020\002", NULL},
    {ID_UNLOCK, WRITE, "{'key':</tx>}", "\012\003/tx", NULL},
    {ID_CAMPAIGN, BOTH, "{'name':</t/e>,'lease':2}", "\012\004/t/e\020\002", NULL},
    {ID_PROCLAIM, BOTH, LEADER, "not leader"},
    {ID_LEADER, READ, "{'name':</t/e>}", "\012\004/t/e", NULL},
    {ID_OBSERVE, READ, "{'name':</t/e>}", "\012\004/t/e", NULL},
    {ID_RESIGN, BOTH, LEADER, NULL},
    {ID_AUTH_ENABLE, ROOT, "{}", "", NULL},
    {ID_AUTH_DISABLE, ROOT, "{}", "", NULL},
    {ID_AUTH_STATUS, USER, "{}", "", NULL},
    {ID_AUTHENTICATE, PUBLIC, "{'name':'root','password':'secret'}", "\012\004root\022\006secret",
     NULL},
    {ID_USER_ADD, ROOT, "{'name':'root'}", "\012\004root", "already exists"},
    {ID_USER_GET, ROOT, "{'name':'root'}", "\012\004root", NULL},
    {ID_USER_LIST, ROOT, "{}", "", NULL},
    {ID_USER_DELETE, ROOT, "{'name':'x'}", "\012\001x", NO_USER},
    {ID_USER_CHANGE_PASSWORD, ROOT, "{'name':'x'}", "\012\001x", NO_USER},
    {ID_USER_GRANT_ROLE, ROOT, "{'user':'x'}", "\012\001x", NO_USER},
    {ID_USER_REVOKE_ROLE, ROOT, "{'name':'x'}", "\012\001x", NO_USER},
    {ID_ROLE_ADD, ROOT, "{'name':'root'}", "\012\004root", "already exists"},
    {ID_ROLE_GET, ROOT, "{'role':'root'}", "\012\004root", NULL},
    {ID_ROLE_LIST, ROOT, "{}", "", NULL},
    {ID_ROLE_DELETE, ROOT, "{'role':'x'}", "\012\001x", NO_ROLE},
    {ID_ROLE_GRANT_PERMISSION, ROOT, "{'name':'x','perm':{'key':<k>}}", "\012\001x\022\003\022\001k",
     NO_ROLE},
    {ID_ROLE_REVOKE_PERMISSION, ROOT, "{'role':'x'}", "\012\001x", NO_ROLE},
    {ID_CLUSTER_STATUS, USER, "{}", "", NULL},
    {ID_CHANGE_MEMBER, ROOT, "{}", "", "operation is missing"},
    {ID_EVENTS, USER, "{}", "", NULL},
    {ID_REVISION_TIMES, USER, "{}", "", NULL},
    {ID_HOLD_HISTORY, USER, "{'revision':127}", "\010\177", NULL},
    {ID_DISK_USAGE, READ, "{'prefix':</t>}", "\012\002/t", NULL},
    {ID_DISK_USAGE, ROOT, "{}", "", NULL},
    {ID_TOP, USER, "{}", "", NULL},
    {ID_CLIENTS, ROOT, "{}", "", NULL},
    {ID_DECIDE_REVERT, USER, "{}", "", NULL},
    {ID_DESCRIBE, USER, "{}", "", NULL},
    {ID_TIMELINE, USER, "{}", "", NULL},
    {ID_TENANTS, USER, "{}", "", NULL},
    {ID_TENANTS, ROOT, "{'with_rows':true}", "\020\001", NULL},
    {ID_CHANGE_TENANT, ROOT, "{}", "", "invalid tenant"},
    {ID_IMPORT_TENANT, ROOT, NULL, "", "invalid import request"},
    {ID_BACKUP, ROOT, NULL, "", NULL},
    {ID_BACKUP, ROOT, NULL, "\010\001", NULL},
    {ID_MIRROR, ROOT, NULL, "", "invalid import request"},
    {ID_DEMOTE_CLUSTER, ROOT, NULL, "", "invalid import request"},
    {ID_PROMOTE_STANDBY, ROOT, NULL, "", "invalid import request"},
    {ID_IDENTIFY, PUBLIC, NULL, "", NULL},
    {ID_HEALTH_CHECK, PUBLIC, NULL, "", NULL},
    {ID_HEALTH_WATCH, PUBLIC, NULL, "", NULL},
    {ID_REFLECT, PUBLIC, NULL, "\072\001*", NULL},
    {ID_REFLECT_ALPHA, PUBLIC, NULL, "\072\001*", NULL},
};
/* clang-format on */

static const struct rest_case {
    enum api_kind kind;
    enum right needs;
    const char *method;
    const char *path;
    const char *body;
    int status; /* The status that a permitted user gets. */
} rest_cases[] = {
    {API_GET, READ, "GET", "/t/leased", NULL, 200},
    {API_GET, READ, "HEAD", "/t/leased", NULL, 200},
    {API_GET, READ, "GET", "/t/absent?consistency=serializable", NULL, 404},
    {API_PUT, WRITE, "PUT", "/t", "v", 204},
    {API_PUT, WRITE, "PUT", "/t/ttl?ttl=600", "v", 204},
    {API_DELETE, WRITE, "DELETE", "/t", NULL, 204},
    {API_DELETE_PREFIX, WRITE, "DELETE", "/tx?prefix=true", NULL, 200},
    {API_DELETE_PREFIX, ROOT, "DELETE", "/u?prefix=true", NULL, 200},
    {API_PATCH, WRITE, "PATCH", "/t/", "{\"a\":\"1\"}", 200},
    {API_LIST, READ, "GET", "/t?prefix=true", NULL, 200},
    {API_LIST, ROOT, "GET", "/?prefix=true", NULL, 200},
    {API_WATCH, READ, "GET", "/t?watch=true", NULL, 200},
    {API_WATCH, ROOT, "GET", "/?watch=true&prefix=true", NULL, 200},
    {API_HEALTH, PUBLIC, "GET", "/health", NULL, 200},
    {API_LIVEZ, PUBLIC, "GET", "/livez", NULL, 200},
    {API_READYZ, PUBLIC, "GET", "/readyz", NULL, 200},
    {API_LIVEZ, PUBLIC, "GET", "/livez?verbose", NULL, 200},
    {API_LIVEZ, PUBLIC, "GET", "/livez/serializable_read", NULL, 200},
    {API_READYZ, PUBLIC, "GET", "/readyz?verbose&exclude=data_corruption", NULL, 200},
    {API_READYZ, PUBLIC, "GET", "/readyz/linearizable_read", NULL, 200},
    {API_METRICS, PUBLIC, "GET", "/metrics", NULL, 200},
    {API_VERSION, PUBLIC, "GET", "/version", NULL, 200},
    {API_MEMBER_ADD, ROOT, "POST", "/1", "http://127.0.0.1:1", 409},
    {API_MEMBER_REMOVE, ROOT, "DELETE", "/9", NULL, 404},
};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

Test(auth_routes, tables_list_every_route)
{
    bool has_method[METHOD_COUNT] = {false};
    bool has_kind[API_UNKNOWN] = {false};

    for (size_t i = 0; i < COUNT(rpc_cases); i++) {
        has_method[rpc_cases[i].id] = true;
    }
    for (size_t i = 0; i < COUNT(rest_cases); i++) {
        has_kind[rest_cases[i].kind] = true;
    }
    for (size_t i = 0; i < COUNT(has_method); i++) {
        cr_assert(has_method[i], "add %s to rpc_cases", methods[i].grpc_path);
    }
    for (size_t i = 0; i < COUNT(has_kind); i++) {
        cr_assert(has_kind[i], "add the value %zu of enum api_kind to rest_cases", i);
    }
    node_finish(&node);
}

/* ---- identities ---- */

#define DENIED "etcdserver: permission denied"

struct identity {
    const char *name;
    enum right rights;
    const char *error; /* The error of an RPC that is rejected. */
    int status;        /* The status of a REST request that is rejected. */
    /* The text before a token in the header, or NULL if the identity uses no token. */
    const char *token_prefix;
    struct user_header header;
};

static const struct identity users[] = {
    {.name = "nobody", .rights = USER, .error = DENIED, .status = 403},
    {.name = "reader", .rights = READ, .error = DENIED, .status = 403},
    {.name = "writer", .rights = WRITE, .error = DENIED, .status = 403},
    {.name = "editor", .rights = BOTH, .error = DENIED, .status = 403},
    {.name = "root", .rights = ROOT},
};

static const struct identity anonymous = {
    .name = "anonymous", .error = "etcdserver: user name is empty", .status = 401};

/* The client with which the test prepares the node as root. */
static struct http_client *admin;

static void log_in(struct identity *who)
{
    if (who->token_prefix != NULL) {
        const struct user_header token = users_login(admin, who->name);

        files_path(who->header.line, sizeof(who->header.line), "%s%s", who->token_prefix,
                   token.line + strlen(USERS_HEADER_START));
    }
}

static int send_as(const struct identity *who, struct http_request request, const char *header)
{
    size_t count = 0;

    if (who->header.line[0] != '\0') {
        request.headers[count++] = who->header.line;
    }
    request.headers[count] = header;
    return http_send(client, &request, &response);
}

/* ---- requests ---- */

static void create_lease(int id, const char *key)
{
    users_as_root(admin, "lease/grant", "{'ID':%d,'TTL':600}", id);
    users_as_root(admin, "kv/put", "{'key':<%s>,'lease':%d}", key, id);
}

static const char *grpc_message(void)
{
    const char *message = http_header(&response, "grpc-message");

    return message != NULL ? message : "";
}

static bool response_has(const char *text)
{
    return strstr(grpc_message(), text) != NULL ||
           memmem(response.body, response.body_bytes, text, strlen(text)) != NULL;
}

/* Sends the request as JSON, or as gRPC if json_path is NULL, and checks the response. */
static void check_rpc(struct identity *who, const struct rpc_case *row, const char *json_path)
{
    /* AuthStatus needs no credentials, but rejects wrong ones in a header. */
    const bool is_permitted = (row->needs & ~who->rights) == 0 ||
                              (row->id == ID_AUTH_STATUS && who->header.line[0] == '\0');
    const char *error = is_permitted ? row->error : who->error;
    struct users_json body = users_json(json_path != NULL ? row->json : "");
    char path[128];
    struct http_request request = {.method = "POST",
                                   .path = path,
                                   .body = body.text,
                                   .body_bytes = strlen(body.text),
                                   .is_stream = row->id == ID_WATCH || row->id == ID_OBSERVE ||
                                                row->id == ID_HEALTH_WATCH};

    if (json_path != NULL) {
        files_path(path, sizeof(path), "/v3%s", json_path);
    } else {
        files_path(path, sizeof(path), "%s", methods[row->id].grpc_path);
        body.text[4] = (char)strlen(row->proto);
        request.body_bytes = (size_t)(stpcpy(body.text + 5, row->proto) - body.text);
    }
    (void)send_as(who, request, json_path != NULL ? NULL : "Content-Type: application/grpc");
    cr_assert(error != NULL ? response_has(error)
                            : response.status == 200 && response.body_bytes > 0 &&
                                  !response_has("etcdserver: ") && !response_has("\"error\""),
              "%s as %s (%s): expected %s, got %d %s%s %s", path, who->name, who->header.line,
              error != NULL ? error : "success", response.status, response.body, response.error,
              grpc_message());
    if (error == NULL && json_path != NULL) {
        /* etcd omits the header from the same three responses. */
        cr_assert_eq(response_has("\"header\":{\"cluster_id\""),
                     row->id != ID_DEFRAGMENT && row->id != ID_SNAPSHOT &&
                         row->id != ID_MOVE_LEADER,
                     "%s: %s", path, response.body);
    }
    if (is_permitted && row->id == ID_LEASE_REVOKE) {
        create_lease(1, "/t/leased");
    } else if (is_permitted && row->id == ID_AUTH_DISABLE) {
        users_as_root(admin, "auth/enable", "{}");
        log_in(who);
    }
}

static void check_rest(const struct identity *who, const struct rest_case *row)
{
    const int wanted = (row->needs & ~who->rights) == 0 ? row->status : who->status;
    const struct http_request request = {.method = row->method,
                                         .path = row->path,
                                         .body = row->body,
                                         .body_bytes = row->body != NULL ? strlen(row->body) : 0,
                                         .is_stream = row->kind == API_WATCH};

    cr_assert_eq(send_as(who, request, NULL), wanted, "%s %s as %s (%s): %d %s%s", row->method,
                 row->path, who->name, who->header.line, response.status, response.body,
                 response.error);
    cr_assert_eq(http_header(&response, "www-authenticate") != NULL, wanted == 401);
}

static uint64_t store_revision(void)
{
    const struct user_header root = users_basic("root", USERS_PASSWORD);

    ASSERT_STATUS(users_call(admin, &root, "kv/range", "{'key':<absent>}", &response), 200);
    return strtoull(strstr(response.body, "\"revision\":\"") + strlen("\"revision\":\""), NULL, 10);
}

static void check_all_routes(struct identity who)
{
    const uint64_t revision = store_revision();

    log_in(&who);
    for (size_t i = 0; i < COUNT(rpc_cases); i++) {
        const char *const *paths = methods[rpc_cases[i].id].json_paths;

        check_rpc(&who, &rpc_cases[i], NULL);
        for (size_t j = 0; j < 2 && paths[j] != NULL; j++) {
            check_rpc(&who, &rpc_cases[i], paths[j]);
        }
    }
    for (size_t i = 0; i < COUNT(rest_cases); i++) {
        check_rest(&who, &rest_cases[i]);
    }
    cr_assert((who.rights & WRITE) == WRITE || store_revision() == revision, "%s changed the store",
              who.name);
}

/* ---- the node ---- */

static char ca[FILES_PATH_BYTES];
static char key[FILES_PATH_BYTES];

/*
 * Writes a certificate to `path`. All certificates share one key. `string_mask` selects the
 * encoding of the subject.
 */
static void make_certificate(const char *path, const char *subject, const char *string_mask)
{
    const bool is_ca = path == ca;
    char config[FILES_PATH_BYTES];
    char text[4096];

    files_path(config, sizeof(config), "%s/openssl.cnf", node.dir);
    files_path(text, sizeof(text), "[req]\ndistinguished_name=dn\nstring_mask=%s\n[dn]\n",
               string_mask);
    files_write(config, text, strlen(text));
    {
        const char *const of_ca[] = {"openssl", "req",
                                     "-x509",   "-config",
                                     config,    "-newkey",
                                     "ed25519", "-nodes",
                                     "-subj",   subject,
                                     "-addext", "subjectAltName=IP:127.0.0.1",
                                     "-addext", "basicConstraints=CA:true",
                                     "-keyout", key,
                                     "-out",    path,
                                     NULL};
        const char *const of_client[] = {"openssl", "req",   "-x509",  "-config", config, "-utf8",
                                         "-key",    key,     "-CAkey", key,       "-CA",  ca,
                                         "-subj",   subject, "-out",   path,      NULL};

        cr_assert_eq(node_command(is_ca ? of_ca : of_client, text, sizeof(text)), 0, "%s", text);
    }
}

/* Returns an HTTP/2 client. It presents the certificate `cert` unless that is NULL. */
static struct http_client *connect_with(const char *cert)
{
    struct http_client *tls;
    char url[64];

    files_path(url, sizeof(url), "https://127.0.0.1:%u", node.port);
    tls = http_client_create(url);
    http_client_set_tls(tls, ca, cert, cert != NULL ? key : NULL);
    http_client_set_http2(tls);
    return tls;
}

static void start(bool has_client_ca)
{
    files_path(ca, sizeof(ca), "%s/ca.pem", node.dir);
    files_path(key, sizeof(key), "%s/key.pem", node.dir);
    make_certificate(ca, "/CN=ca", "utf8only");
    node_start(&node, "--tls-cert", ca, "--tls-key", key, has_client_ca ? "--tls-client-ca" : NULL,
               ca, NULL);
    admin = connect_with(has_client_ca ? ca : NULL);
    http_client_destroy(client);
    client = connect_with(NULL);
    users_enable(&node, admin);
    users_add(admin, "nobody", NULL, NULL);
    users_add(admin, "reader", "READ", "/t");
    users_add(admin, "writer", "WRITE", "/t");
    users_add(admin, "editor", "READWRITE", "/t");
    create_lease(1, "/t/leased");
    create_lease(2, "/t/e/2");
}

static void finish(void)
{
    http_client_destroy(admin);
    http_client_destroy(client);
    client = NULL;
    node_finish(&node);
}

Test(auth_routes, with_credentials_in_a_header)
{
    static const char *const token_prefixes[] = {"token: ", USERS_HEADER_START "Bearer ", NULL};

    start(false);
    check_all_routes(anonymous);
    check_all_routes((struct identity){.name = "a bad token",
                                       .error = "etcdserver: invalid auth token",
                                       .status = 401,
                                       .header = {USERS_HEADER_START "Bearer abc.123"}});
    check_all_routes((struct identity){.name = "malformed Basic credentials",
                                       .error = "invalid user ID or password",
                                       .status = 401,
                                       .header = {USERS_HEADER_START "Basic cm9vdA=="}});
    for (size_t i = 0; i < COUNT(users) * COUNT(token_prefixes); i++) {
        struct identity who = users[i % COUNT(users)];

        who.token_prefix = token_prefixes[i / COUNT(users)];
        who.header = users_basic(who.name, USERS_PASSWORD);
        check_all_routes(who);
    }
    finish();
}

static void check_certificate(struct identity who, const char *subject, const char *string_mask)
{
    char cert[FILES_PATH_BYTES];

    files_path(cert, sizeof(cert), "%s/client.pem", node.dir);
    make_certificate(cert, subject, string_mask);
    http_client_destroy(client);
    client = connect_with(cert);
    check_all_routes(who);
}

Test(auth_routes, with_a_client_certificate)
{
    struct identity who = users[0];

    start(true);
    for (size_t i = 0; i < COUNT(users); i++) {
        char subject[32];

        files_path(subject, sizeof(subject), "/CN=%s", users[i].name);
        check_certificate(users[i], subject, "utf8only");
    }
    /* A header takes precedence over the certificate of root, which the client still presents. */
    who.header = users_basic(who.name, USERS_PASSWORD);
    check_all_routes(who);
    check_certificate((struct identity){.name = "unknown", .error = DENIED, .status = 403},
                      "/CN=unknown", "utf8only");
    check_certificate(anonymous, "/O=root", "utf8only");
    /* In a BMPString, these two characters are encoded as the bytes of "root". */
    check_certificate(anonymous, "/CN=\u726f\u6f74", "MASK:0x800");
    finish();
}
