#include "supervisor/etcd/command.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/config/options.h"
#include "common/node/etcd_version.h"
#include "common/os/file.h"
#include "supervisor/etcd/yaml_file.h"
#include "supervisor/worker/build_info.h"

#if defined(__x86_64__)
#define GO_ARCHITECTURE "amd64"
#elif defined(__aarch64__)
#define GO_ARCHITECTURE "arm64"
#else
#define GO_ARCHITECTURE "unknown"
#endif

static int translate(struct etcd_command *command, int argc, char *const argv[],
                     char *const environment[], bool is_reload, struct ms_err *err)
{
    struct etcd_settings *settings = &command->settings;
    const char *file;

    memset(command, 0, sizeof(*command));
    MS_TRY(etcd_settings_read(settings, argc, argv, environment, err));
    if (settings->action != MS_CONFIG_RUN) {
        return MS_OK;
    }
    file = etcd_settings_get(settings, "config-file")->text;
    if (file != NULL) {
        /* A FIFO works at startup, but reading it again could block forever. */
        if (is_reload && ms_file_is_special(file)) {
            return ms_err_set(err, MS_EINVAL, 0, "cannot reload %s: not a regular file", file);
        }
        MS_TRY(etcd_yaml_read(settings, file, err));
    }
    return etcd_translate(settings, &command->translation, err);
}

static struct ms_config_sources sources_of(const struct etcd_command *command,
                                           char *const environment[])
{
    const struct etcd_translation *native = &command->translation;

    return (struct ms_config_sources){.default_argc = native->defaults.argc,
                                      .default_argv = native->defaults.argv,
                                      .argc = native->given.argc,
                                      .argv = native->given.argv,
                                      .environment = environment};
}

int etcd_command_load(struct etcd_command *command, int argc, char *const argv[],
                      char *const environment[], struct ms_config *out,
                      enum ms_config_action *action, struct ms_err *err)
{
    struct ms_config_sources sources;
    int rc = translate(command, argc, argv, environment, false, err);

    *action = command->settings.action;
    MS_TRY(rc);
    if (*action != MS_CONFIG_RUN) {
        return MS_OK;
    }
    sources = sources_of(command, environment);
    rc = ms_config_load_from(&sources, out, action, err);
    if (rc == MS_OK) {
        out->restrictions = command->translation.restrictions;
    } else {
        etcd_command_reword(command, err);
    }
    return rc;
}

int etcd_command_reload(int argc, char *const argv[], char *const environment[],
                        struct ms_config *current, char ignored[static MS_CONFIG_NAMES_BYTES],
                        struct ms_err *err)
{
    struct etcd_command *command = malloc(sizeof(*command));
    struct ms_config_sources sources;
    int rc;

    if (command == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot reload the configuration: out of memory");
    }
    MS_TRY_GOTO(out, translate(command, argc, argv, environment, true, err));
    sources = sources_of(command, environment);
    rc = ms_config_reload_from(&sources, current, ignored, err);
    if (rc != MS_OK) {
        etcd_command_reword(command, err);
        goto out;
    }
    etcd_command_log_warnings(command);
    if (memcmp(&current->restrictions, &command->translation.restrictions,
               sizeof(current->restrictions)) != 0) {
        ms_log_plain(MS_LOG_WARN, "changed restrictions of access take effect after a restart");
    }
out:
    free(command);
    return rc;
}

static void warn_about(const struct etcd_names *names, const char *message)
{
    if (names->text[0] != '\0') {
        ms_log(MS_LOG_WARN, message, MS_F_STR("options", names->text));
    }
}

void etcd_command_log_warnings(const struct etcd_command *command)
{
    warn_about(&command->translation.ignored, "these options of etcd have no effect");
    if (command->translation.wants_v2) {
        ms_log_plain(MS_LOG_WARN, "etcd's v2 API is not available; clients must use the v3 API");
    }
    if (command->translation.restrictions.no_passwords != 0) {
        ms_log_plain(MS_LOG_WARN, "this member rejects every password, because --auth-token is "
                                  "empty or has no priv-key");
    }
    warn_about(&command->translation.limited,
               "these options are out of range, so the nearest supported value is used");
    warn_about(&command->settings.unknown, "these options are unknown and were ignored");
    warn_about(&command->settings.overridden,
               "these options were ignored, because a configuration file is used");
}

/* ---- error messages -------------------------------------------------------------------------- */

/* Returns true if the flag determines the value of the native option. */
static bool sets_option(const struct etcd_flag *flag, const char *option)
{
    if (strcmp(flag->name, "auto-compaction-retention") == 0) {
        return strcmp(option, "history") == 0 || strcmp(option, "history-retention") == 0;
    }
    return flag->treatment != ETCD_ALIAS &&
           (strcmp(flag->target, option) == 0 || strcmp(flag->name, option) == 0);
}

/*
 * Writes the name to show for a metastore option when the node was started with etcd's command
 * line.
 */
static void name_option(const struct etcd_command *command, const struct ms_option *option,
                        char dst[static MS_ERR_TEXT_BYTES])
{
    const struct etcd_flag *flag;

    dst[0] = '\0';
    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        const char *origin = command->settings.of[i].origin;

        if (!sets_option(flag, option->name) || flag->type == ETCD_LEGACY) {
            continue;
        }
        if (origin != NULL) {
            (void)snprintf(dst, MS_ERR_TEXT_BYTES, "%s", origin);
            return;
        }
        if (dst[0] == '\0') {
            (void)snprintf(dst, MS_ERR_TEXT_BYTES, "--%s", flag->name);
        }
    }
    if (dst[0] == '\0') {
        ms_option_variable(option, dst);
    }
}

void etcd_command_reword(const struct etcd_command *command, struct ms_err *err)
{
    char original[MS_ERR_TEXT_BYTES];
    size_t used_bytes = 0;

    if (command == NULL || err == NULL) {
        return;
    }
    memcpy(original, err->text, sizeof(original));
    for (const char *at = original; *at != '\0' && used_bytes < sizeof(err->text) - 1;) {
        const bool starts_option = strncmp(at, "--", 2) == 0 && (at == original || at[-1] == ' ');
        const size_t name_bytes = starts_option ? strspn(at + 2, "abcdefghijklmnopqrstuvwxyz-") : 0;
        const struct ms_option *option = starts_option ? ms_option_find(at + 2, name_bytes) : NULL;
        char replacement[MS_ERR_TEXT_BYTES];

        if (option != NULL) {
            name_option(command, option, replacement);
            at += 2 + name_bytes;
        } else {
            replacement[0] = *at++;
            replacement[1] = '\0';
        }
        used_bytes += (size_t)snprintf(err->text + used_bytes, sizeof(err->text) - used_bytes, "%s",
                                       replacement);
    }
}

/* ---- --help and --version -------------------------------------------------------------------- */

void etcd_command_print_help(void)
{
    const struct etcd_flag *flag;

    (void)fputs("Usage:\n\n"
                "  etcd [flags]\n"
                "    Start a server.\n\n"
                "  etcd --version\n"
                "    Show the version.\n\n"
                "  etcd -h | --help\n"
                "    Show this help.\n\n"
                "  etcd --config-file FILE\n"
                "    Read the flags from a YAML file.\n\n"
                "This program is metastore. It accepts the flags of etcd 3.4 to 3.7, and the\n"
                "matching variables, such as ETCD_DATA_DIR for --data-dir. The native options are\n"
                "in `metastore --help-all`. To set one that etcd lacks, use its variable, such\n"
                "as METASTORE_STORAGE=rocksdb.\n\n"
                "Flags:\n",
                stdout);
    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        const bool shows_default = flag->usual[0] != '\0' && flag->treatment != ETCD_IGNORED &&
                                   flag->treatment != ETCD_REJECTED;
        char description[ETCD_FLAG_DESCRIPTION_BYTES];

        if (flag->type == ETCD_LEGACY) {
            continue;
        }
        etcd_flag_describe(flag, description);
        (void)printf(shows_default ? "  --%s '%s'\n" : "  --%s\n", flag->name, flag->usual);
        (void)printf("    %s\n", description);
    }
}

void etcd_command_print_version(void)
{
    /*
     * Print the same four lines as `etcd --version` first, because scripts parse them. Print
     * metastore's own version after them.
     */
    (void)printf("etcd Version: " MS_ETCD_VERSION "\nGit SHA: %s\nGo Version: none\n"
                 "Go OS/Arch: linux/" GO_ARCHITECTURE "\n",
                 build_info_commit());
    build_info_print("metastore");
}
