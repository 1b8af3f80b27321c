/*
 * Warns if other machines can reach a client port that requires no authentication, or that accepts
 * passwords without TLS. Also warns about an unprotected peer port.
 *
 * Whether authentication is enabled is replicated state, which a node learns only by applying its
 * Raft log. The warning about missing authentication therefore waits until the node has caught up.
 */
#include "common/base/clock.h"
#include "common/base/log.h"
#include "supervisor/node/private.h"

/*
 * Maximum time to wait for the node to catch up before warning that authentication is disabled.
 * After this time, the warning is based on the node's old state, because that is the state that the
 * node serves to clients.
 */
#define CATCH_UP_MS 10000

/*
 * Returns true if no log entries remain to be applied. An `is_auth_enabled` that is loaded
 * afterwards is then up to date, because storaged sets it before `applied`.
 */
static bool has_caught_up(struct supervisor *s)
{
    const struct worker *storaged = worker_table_by_role(&s->workers, MS_ROLE_STORAGED, 0);
    const uint64_t applied = ms_status_get(&s->status_page->storaged.applied);

    if (storaged->generation == 0) {
        /*
         * storaged has not started yet, so `is_auth_enabled` is still 0. That value is certain to
         * be correct only if this node is creating a new cluster.
         */
        return !s->datadir.was_used && s->config.join == 0;
    }
    return storaged->state == WORKER_RUNNING && applied > 0 &&
           applied >= ms_status_get(&s->status_page->storaged.log_last_index);
}

/* Sets a flag and its gauge, and logs the warning if the flag was not set before. */
static void report(struct supervisor *s, bool *flag, enum ms_metric gauge, bool is_set,
                   const char *warning)
{
    if (is_set && !*flag) {
        ms_log_plain(MS_LOG_WARN, warning);
    }
    *flag = is_set;
    ms_metrics_set(s->metrics, gauge, is_set);
}

void exposure_check(struct supervisor *s)
{
    const struct ms_instant now = ms_clock_now();
    const bool exposes_plain = listener_set_is_exposed(&s->listeners.api, MS_LISTENER_PLAIN);
    const bool admits_anyone =
        exposes_plain || (listener_set_is_exposed(&s->listeners.api, MS_LISTENER_TLS) &&
                          !certificates_authenticate(&s->api_certificates));
    const bool is_current = has_caught_up(s);
    const bool has_logins = ms_status_get(&s->status_page->storaged.is_auth_enabled) != 0;

    report(s, &s->are_peers_unprotected, MS_METRIC_PEERS_UNPROTECTED,
           ms_config_peer_security(&s->config) == MS_PEERS_PLAINTEXT &&
               listener_set_is_exposed(&s->listeners.peer, MS_LISTENER_PLAIN),
           "the peer port listens beyond loopback without TLS, so anyone who can reach it can read "
           "and change all data; set --peer-tls-cert or --cluster-key-file");
    if (has_logins || s->auth_seen_at.ns == 0) {
        s->auth_seen_at = now;
    }
    if (!has_logins && !is_current && ms_clock_elapsed_ms(s->auth_seen_at, now) < CATCH_UP_MS) {
        return;
    }
    report(s, &s->is_api_unprotected, MS_METRIC_API_UNPROTECTED,
           admits_anyone && !has_logins && !s->listeners.awaits_auth,
           "the client API listens beyond loopback without authentication, so anyone who can "
           "reach it can read and change all data; use TLS, and either enable authentication or "
           "set --tls-client-ca");
    report(s, &s->is_api_cleartext, MS_METRIC_API_CLEARTEXT, exposes_plain && has_logins,
           "the client API listens beyond loopback without TLS, so passwords and tokens cross the "
           "network in clear text; set --tls-cert and --tls-key, and use only https URLs");
}
