#include "supervisor/node/reload.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "common/config/config.h"
#include "common/config/options.h"
#include "supervisor/etcd/command.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"
#include "supervisor/start/rehearsal.h"

/*
 * Time limit for a worker's response to RELOAD. This limit matters only for a worker that still
 * responds to pings but not to RELOAD. If a worker hangs completely, the liveness check replaces it
 * much earlier.
 */
#define RELOAD_DEADLINE_MS 10000

static void on_deadline(uv_timer_t *timer);

__attribute__((format(printf, 2, 3))) static void add_message(struct reload_messages *messages,
                                                              const char *format, ...)
{
    size_t space = sizeof(messages->text) - messages->used;
    size_t separator = messages->used > 0 ? strlen("; ") : 0;
    va_list arguments;
    int len;

    if (space <= separator) {
        return;
    }
    memcpy(messages->text + messages->used, "; ", separator);
    va_start(arguments, format);
    len = vsnprintf(messages->text + messages->used + separator, space - separator, format,
                    arguments);
    va_end(arguments);
    if (len < 0 || (size_t)len >= space - separator) {
        messages->text[messages->used] = '\0';
        return;
    }
    messages->used += separator + (size_t)len;
}

static bool is_in_progress(const struct reload *reload)
{
    return uv_is_active((const uv_handle_t *)&reload->deadline) != 0;
}

/* ---- completing a reload --------------------------------------------------------------------- */

static void finish(struct supervisor *s)
{
    struct reload *reload = &s->reload;

    (void)uv_timer_stop(&reload->deadline);
    if (reload->errors.used > 0) {
        ms_log(MS_LOG_ERROR, "configuration was only partly reloaded",
               MS_F_STR("error", reload->errors.text));
    } else {
        ms_log_plain(MS_LOG_INFO, "configuration reloaded");
    }
    if (s->state == NODE_SERVING) {
        /*
         * Report readiness even after a failed reload, because the node keeps serving with its
         * previous settings.
         */
        service_status_ready(s);
    }
    admin_on_reloaded(s->admin, reload->errors.used > 0 ? reload->errors.text : NULL,
                      reload->notices.text);
}

static void finish_if_all_responded(struct supervisor *s)
{
    if (!is_in_progress(&s->reload)) {
        return;
    }
    for (size_t i = 0; i < s->workers.count; i++) {
        if (s->workers.workers[i].reloading) {
            return;
        }
    }
    finish(s);
}

void reload_on_response(struct supervisor *s, struct worker *worker,
                        const struct ms_control_reloaded *response)
{
    if (response->number != s->reload.number || !worker->reloading) {
        return;
    }
    worker->reloading = false;
    if (response->rejected != 0) {
        add_message(&s->reload.errors, "%s keeps its previous configuration: %s", worker->name,
                    response->text);
    }
    finish_if_all_responded(s);
}

void reload_worker_lost(struct supervisor *s, struct worker *worker)
{
    if (!worker->reloading) {
        return;
    }
    worker->reloading = false;
    add_message(&s->reload.errors, "%s died before it responded", worker->name);
    finish_if_all_responded(s);
}

static void on_deadline(uv_timer_t *timer)
{
    struct supervisor *s = timer->data;

    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        if (worker->reloading) {
            worker->reloading = false;
            add_message(&s->reload.errors, "%s did not respond", worker->name);
        }
    }
    finish(s);
}

/* ---- starting a reload ----------------------------------------------------------------------- */

/*
 * Sends RELOAD to every worker that has a process. The reload waits only for the responses of
 * RUNNING workers, because a starting worker can be busy replaying the Raft log for a long time. A
 * worker without a process gets the new configuration when it starts.
 */
static void send_to_workers(struct supervisor *s)
{
    struct ms_control_reload message = {.number = s->reload.number, .config = s->config};

    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];

        worker->reloading = worker->state == WORKER_RUNNING && !worker->terminating;
        if (!worker->reloading) {
            add_message(&s->reload.notices, "%s is %s", worker->name, worker_state_name(worker));
        }
    }
    for (size_t i = 0; i < s->workers.count; i++) {
        if (worker_is_alive(&s->workers.workers[i])) {
            worker_send(&s->workers.workers[i], MS_CONTROL_RELOAD, &message, NULL);
        }
    }
}

/* Loads the configuration as a start does, and returns the error that the start would have. */
static int check_restart(const struct supervisor *s, struct ms_err *err)
{
    static struct etcd_command etcd; /* It is too large for the stack. */
    const struct supervisor_options *options = s->options;
    enum ms_config_action action;
    struct ms_raft_status raft;
    struct ms_config next;
    const bool has_peers =
        ms_status_page_read(s->status_page, true, &raft) == MS_OK && raft.member_count > 1;

    MS_TRY(options->etcd != NULL ? etcd_command_load(&etcd, options->argc, options->argv,
                                                     options->environment, &next, &action, err)
                                 : ms_config_load(options->argc, options->argv,
                                                  options->environment, &next, &action, err));
    MS_TRY(rehearsal_run(&next, options->etcd != NULL, has_peers && !next.auto_membership, err));
    MS_TRY(certificates_check(&s->api_certificates, &next, err));
    return certificates_check(&s->peer_certificates, &next, err);
}

/* Updates s->config, unless the new configuration is invalid or a restart with it would fail. */
static int reread(struct supervisor *s, char restart_only[static MS_CONFIG_NAMES_BYTES],
                  struct ms_err *err)
{
    struct ms_config config = s->config;
    struct ms_err cause = {0};

    MS_TRY((s->options->etcd != NULL ? etcd_command_reload : ms_config_reload)(
        s->options->argc, s->options->argv, s->options->environment, &config, restart_only, err));
    if (restart_only[0] != '\0' && check_restart(s, &cause) != MS_OK) {
        etcd_command_reword(s->options->etcd, &cause);
        return ms_err_set(err, MS_EINVAL, 0, "a restart would fail: %s", cause.text);
    }
    s->config = config;
    return MS_OK;
}

int reload_begin(struct supervisor *s, struct ms_err *err)
{
    struct reload *reload = &s->reload;
    char restart_only[MS_CONFIG_NAMES_BYTES];
    struct ms_err notify_err = {0};
    struct ms_err tls_err;
    struct ms_err key_err;
    int rc;

    audit_log_reopen(s->audit_log);
    if (s->state >= NODE_STOPPING) {
        return ms_err_set(err, MS_EBUSY, 0, "the node is stopping");
    }
    if (s->state == NODE_SERVING) {
        s->ready_pending = false; /* The end of this reload reports readiness. */
        service_status_log_failure(notify_reloading(&notify_err), &notify_err);
    }
    rc = reread(s, restart_only, err);
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "failed to reload the configuration", err);
        if (s->state == NODE_SERVING && !is_in_progress(reload)) {
            service_status_ready(s);
        }
        return rc;
    }
    ms_log_set_level((enum ms_log_level)s->config.log_level);
    reload->number++;
    reload->errors = (struct reload_messages){0};
    reload->notices = (struct reload_messages){0};
    if (restart_only[0] != '\0') {
        add_message(&reload->notices, "these options take effect only after a restart: %s",
                    restart_only);
        ms_log(MS_LOG_WARN, "changed options take effect only after a restart",
               MS_F_STR("options", restart_only));
    }
    if (certificates_configure(&s->api_certificates, &s->config, &tls_err) != MS_OK) {
        add_message(&reload->errors, "the previous TLS files stay in service: %s", tls_err.text);
    }
    if (certificates_configure(&s->peer_certificates, &s->config, &tls_err) != MS_OK) {
        add_message(&reload->errors, "the previous peer credentials stay in service: %s",
                    tls_err.text);
    }
    if (backup_schedule_reload(s->backups, &key_err) != MS_OK) {
        add_message(&reload->errors, "%s", key_err.text);
    }
    uv_update_time(reload->deadline.loop); /* Large TLS files take a while to load. */
    (void)uv_timer_start(&reload->deadline, on_deadline, RELOAD_DEADLINE_MS, 0);
    send_to_workers(s);
    finish_if_all_responded(s);
    return MS_OK;
}

void reload_reset_config(const struct ms_config *initial, struct ms_config *config)
{
    const struct ms_config reloaded = *config;
    const struct ms_option *option;

    *config = *initial;
    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        if ((option->traits & (MS_OPTION_RELOADS | MS_OPTION_TLS | MS_OPTION_PEER_TLS)) != 0) {
            memcpy((uint8_t *)config + option->offset, (const uint8_t *)&reloaded + option->offset,
                   option->size_bytes);
        }
    }
}

void reload_init(struct supervisor *s)
{
    (void)uv_timer_init(&s->loop, &s->reload.deadline); /* uv_timer_init() cannot fail. */
    s->reload.deadline.data = s;
}
