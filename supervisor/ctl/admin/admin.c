/*
 * Commands that the node itself executes. metastorectl forwards their arguments unchanged to the
 * admin socket.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/auth/password.h"
#include "common/base/err.h"
#include "common/base/exit_codes.h"
#include "common/config/client_variables.h"
#include "common/os/file.h"
#include "supervisor/admin/command.h"
#include "supervisor/admin/connection.h"
#include "supervisor/backup/snapshot.h"
#include "supervisor/ctl/admin/commands.h"
#include "supervisor/ctl/cli/credentials.h"
#include "supervisor/ctl/cli/local.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/ctl/cli/result.h"
#include "supervisor/ctl/client/client.h"

#define IDENTIFY_TIMEOUT_MS 3000
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/worker/process.h"

#define TIMEOUT_S 30

int ctl_admin_command(const struct arguments *arguments, struct admin_command *out,
                      struct ms_err *err)
{
    /* Leave space for the options, which are part of the command line too. */
    size_t line_bytes = sizeof("--json --learner\n");

    *out = (struct admin_command){.json = arguments_want_json(arguments)};
    for (size_t i = 0; i < arguments->positional_count; i++) {
        const char *word = arguments->positional[i];

        line_bytes += strlen(word) + 1;
        if (word[0] == '\0' || strpbrk(word, " \t\r\n") != NULL ||
            line_bytes > ADMIN_LINE_BYTES_MAX || i + 1 == ADMIN_WORDS_MAX) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "arguments must not be empty, contain whitespace, or be too long");
        }
        out->words[out->word_count++] = word;
    }
    if (arguments_has(arguments, OPTION_LEARNER)) {
        out->words[out->word_count++] = "--learner";
    }
    return MS_OK;
}

/* Writes the command line for a result of ctl_admin_command(). */
static void make_line(const struct admin_command *command, char line[static ADMIN_LINE_BYTES_MAX])
{
    char *end = stpcpy(line, command->json ? "--json " : "");

    for (size_t i = 0; i < command->word_count; i++) {
        end = stpcpy(stpcpy(end, command->words[i]), i + 1 < command->word_count ? " " : "\n");
    }
}

/*
 * Prints the node's response up to the terminating empty line. If the response is an error, stores
 * the error in err and returns MS_EPERM.
 */
static int print_response(FILE *in, FILE *to, struct ms_err *err)
{
    static const char error_prefix[] = "error: ";
    char *line = NULL;
    size_t capacity = 0;
    int rc = MS_OK;
    bool first = true;
    ssize_t len;

    while ((len = getline(&line, &capacity, in)) > 0 && strcmp(line, "\n") != 0) {
        if (first && strncmp(line, error_prefix, sizeof(error_prefix) - 1) == 0) {
            line[strcspn(line, "\n")] = '\0';
            rc = ms_err_set(err, MS_EPERM, 0, "%s", line + sizeof(error_prefix) - 1);
            goto out;
        }
        first = false;
        (void)fputs(line, to);
    }
    if (len <= 0 && ferror(in) && errno == EAGAIN) {
        rc = ms_err_set(err, MS_EIO, 0,
                        "timed out waiting for the node; it may be suspended or overloaded");
    } else if (len <= 0) {
        rc = ferror(in) ? ms_err_set(err, MS_EIO, errno, "no response from the node")
                        : ms_err_set(err, MS_EPEER, 0, "the node closed the connection");
    } else if (fflush(to) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write the output");
    }

out:
    free(line);
    return rc;
}

/*
 * Returns the pid of the supervisor at the other end of fd, or 0 if the supervisor is in a PID
 * namespace that this process cannot see.
 */
static pid_t node_pid(int fd)
{
    struct ucred peer = {.pid = 0};
    socklen_t peer_bytes = sizeof(peer);

    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &peer_bytes) == 0 ? peer.pid : 0;
}

/*
 * Sends a command line to the node and prints the response. Sets *node to the supervisor's pid, or
 * to 0 if that pid is unknown.
 */
static int send_command(const struct arguments *arguments, const char *line, FILE *to, pid_t *node,
                        struct ms_err *err)
{
    const uint64_t timeout_s = arguments_has(arguments, OPTION_TIMEOUT)
                                   ? MIN(arguments->number[OPTION_TIMEOUT], INT_MAX)
                                   : TIMEOUT_S;
    char socket_path[LOCAL_SOCKET_BYTES];
    struct ms_err why;
    FILE *in = NULL;
    int fd = -1;
    int rc;

    MS_TRY(admin_connection_open(local_socket(arguments, socket_path), (int)timeout_s, &fd, err));
    *node = node_pid(fd);
    in = fdopen(fd, "r");
    if (in == NULL) {
        rc = ms_err_set(err, MS_ENOMEM, errno, "cannot read the response");
        (void)close(fd);
        return rc;
    }
    rc = admin_connection_send(fd, line, err);
    if (rc != MS_OK) {
        /* A node that has already closed the connection may have sent the reason first. */
        if (err->sys_errno == EPIPE && print_response(in, to, &why) == MS_EPERM) {
            *err = why;
            rc = MS_EPERM;
        }
        goto out;
    }
    rc = print_response(in, to, err);
out:
    (void)fclose(in);
    return rc;
}

int ctl_admin_send(const struct arguments *arguments, const char *line, struct ms_err *err)
{
    pid_t node;

    return send_command(arguments, line, stdout, &node, err);
}

int ctl_admin_execute(const struct arguments *arguments, const struct admin_command *command,
                      FILE *to, struct ms_err *err)
{
    char line[ADMIN_LINE_BYTES_MAX];
    pid_t node;

    make_line(command, line);
    return send_command(arguments, line, to, &node, err);
}

int ctl_admin(const struct arguments *arguments)
{
    char line[ADMIN_LINE_BYTES_MAX];
    struct ms_err err = {0};
    struct admin_command command;
    pid_t node = 0;

    if (ctl_admin_command(arguments, &command, &err) != MS_OK) {
        return arguments_usage_error(arguments, err.text);
    }
    make_line(&command, line);
    if (send_command(arguments, line, stdout, &node, &err) != MS_OK) {
        return ctl_failure(&err);
    }
    /*
     * Wait for the node to exit, because the user's next command may need the node's data directory
     * or ports. No timeout is needed here, because the node enforces its own shutdown deadlines.
     */
    if (strcmp(arguments->positional[0], "stop") == 0 && node != 0) {
        (void)process_exits_within(node, -1);
    }
    return MS_EXIT_OK;
}

int ctl_admin_set_root_password(const struct arguments *arguments, const char *password,
                                const struct identity *cluster, uint64_t digest, struct ms_err *err)
{
    const uint64_t tag = identity_tag_of(cluster, cluster->member_id);
    char conditions[4 * sizeof("18446744073709551615")] = "";
    char hash[MS_PASSWORD_HASH_BYTES];
    char line[ADMIN_LINE_BYTES_MAX];

    if (strlen(password) > MS_PASSWORD_BYTES_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "the new password is longer than %d bytes",
                          MS_PASSWORD_BYTES_MAX);
    }
    if (ms_password_hash(ms_bytes_of_text(password), 0, hash) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while hashing the password");
    }
    if (tag != 0) {
        (void)snprintf(conditions, sizeof(conditions),
                       "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, cluster->cluster_id,
                       cluster->member_id, tag, digest);
    }
    (void)snprintf(line, sizeof(line), "auth %s %s %s%s\n", tag != 0 ? "ensure-root" : "reset-root",
                   hash, conditions, arguments_want_json(arguments) ? " --json" : "");
    return ctl_admin_send(arguments, line, err);
}

static const char *variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

/*
 * Returns the cluster that the environment names, if no socket is named. Returns zeros if that
 * cluster does not respond, because this command must also work when nothing else does.
 */
static struct identity intended_cluster(const struct arguments *arguments)
{
    const struct client_options options = {.endpoints = variable(MS_CLIENT_ENDPOINTS),
                                           .tls = {.cacert = variable(MS_CLIENT_CACERT),
                                                   .cert = variable(MS_CLIENT_CERT),
                                                   .key = variable(MS_CLIENT_KEY)},
                                           .timeout_ms = IDENTIFY_TIMEOUT_MS};
    struct identity found = {};
    struct client client;
    struct ms_err unreachable;

    if (arguments->text[OPTION_SOCKET] != NULL || options.endpoints == NULL) {
        return found;
    }
    if (client_init(&client, &options, &unreachable) == MS_OK &&
        client_invoke(&client, CLIENT_LOCAL, V3_CALL_IDENTIFY, &(struct v3_identify_request){},
                      &unreachable) == MS_OK) {
        found = client.known;
    }
    client_fini(&client);
    return found;
}

int ctl_reset_root(const struct arguments *arguments)
{
    const struct identity cluster = intended_cluster(arguments);
    struct credentials root;
    struct ms_err err = {0};
    int rc;

    MS_TRY_GOTO(out, credentials_load_new(&root, "root", arguments, &err));
    /* No recorded password has this digest, so the node never keeps the current one. */
    rc = ctl_admin_set_root_password(arguments, root.password, &cluster, 1, &err);
out:
    explicit_bzero(&root, sizeof(root));
    if (rc == MS_EUSAGE) {
        return arguments_usage_error(arguments, err.text);
    }
    return rc == MS_OK ? MS_EXIT_OK : ctl_failure(&err);
}

int ctl_snapshot(const struct arguments *arguments)
{
    char socket_path[LOCAL_SOCKET_BYTES];
    char text[BACKUP_SNAPSHOT_TEXT_BYTES];
    struct progress progress;
    struct backup_monitor monitor = {progress_callback, &progress, .cancel_fd = -1};
    struct ms_err err = {0};
    int rc;

    MS_TRY_GOTO(out, ctl_signals_open(&monitor.cancel_fd, &err));
    progress_begin(&progress);
    rc = backup_snapshot_take(local_socket(arguments, socket_path),
                              arguments_has(arguments, OPTION_JSON), &monitor, text, &err);
    progress_end(&progress);
out:
    ms_file_close(monitor.cancel_fd);
    if (rc != MS_OK) {
        return ctl_failure(&err);
    }
    return puts(text) >= 0 ? MS_EXIT_OK : MS_EXIT_CANNOT_RUN;
}
