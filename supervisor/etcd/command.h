/*
 * etcd's command line: loads a node's configuration from etcd's flags, variables and YAML file.
 *
 * Later sources override earlier ones: the native defaults, etcd's defaults, the file named by
 * METASTORE_CONFIG, the METASTORE_* variables, and the flags of etcd that the user has set.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_COMMAND_H
#define METASTORE_SUPERVISOR_ETCD_COMMAND_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/etcd/settings.h"
#include "supervisor/etcd/translate.h"

/* A parsed command line. It needs no cleanup, but it is large and must not be copied. */
struct etcd_command {
    struct etcd_settings settings;
    struct etcd_translation translation;
};

/*
 * Like ms_config_load(), for etcd's command line. Also fills in *command, for use by other
 * functions in this header. An error message says where the user set the wrong value: in which
 * flag, environment variable or line of the YAML file.
 */
int etcd_command_load(struct etcd_command *command, int argc, char *const argv[],
                      char *const environment[], struct ms_config *out,
                      enum ms_config_action *action, struct ms_err *err);

/* Like ms_config_reload(), for etcd's command line. Reads the YAML file again. */
int etcd_command_reload(int argc, char *const argv[], char *const environment[],
                        struct ms_config *current, char ignored[static MS_CONFIG_NAMES_BYTES],
                        struct ms_err *err);

/*
 * Logs warnings about the etcd options that have no effect, are out of range, are unknown, or were
 * ignored in favor of a configuration file. Each of these groups gets one warning. Also warns if
 * the options make every password fail.
 */
void etcd_command_log_warnings(const struct etcd_command *command);

/*
 * Replaces the metastore option names in an error message with names that are valid when metastore
 * runs as `etcd`. For each option, uses the first of these that exists: the flag or variable that
 * the user set, the equivalent etcd flag, or the METASTORE_* variable. Does nothing if command is
 * NULL.
 */
void etcd_command_reword(const struct etcd_command *command, struct ms_err *err);

/* Prints the output of `etcd --help`. */
void etcd_command_print_help(void);

/* Prints the output of `etcd --version`. */
void etcd_command_print_version(void);

#endif
