/*
 * Reads etcd's flags from the command line, the ETCD_* variables or the YAML file, and records
 * where each value came from.
 */
#ifndef METASTORE_SUPERVISOR_ETCD_SETTINGS_H
#define METASTORE_SUPERVISOR_ETCD_SETTINGS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/etcd/flags.h"

#define ETCD_TEXT_BYTES  65536 /* size of the buffer that holds the strings of all settings */
#define ETCD_NAMES_BYTES 3072  /* buffer size for a list of names; fits in one log line */

struct etcd_setting {
    /*
     * The value, or NULL if the flag is not set or is empty. A Boolean is "true" or "false", an
     * integer is decimal, a duration is in decimal milliseconds, and a list has no white space
     * around its commas.
     */
    const char *text;
    int64_t number; /* the value of a Boolean, an integer or a duration */
    /* What the user wrote, such as "--name", "ETCD_NAME" or "name (etcd.yml:3)". */
    const char *origin;
};

/*
 * A comma-separated list of option names to print in a warning. Names that do not fit are replaced
 * by "...".
 */
struct etcd_names {
    char text[ETCD_NAMES_BYTES];
};

/*
 * The parsed etcd settings. Zero-initialize this large struct before use. Do not copy it, because
 * its pointers point into its own `text` buffer.
 */
struct etcd_settings {
    struct etcd_setting of[ETCD_FLAGS_MAX]; /* indexed by etcd_flag_position() */
    enum ms_config_action action;
    struct etcd_names unknown;    /* ETCD_* variables and YAML keys that match no flag */
    struct etcd_names overridden; /* flags and variables that the YAML file made irrelevant */
    bool is_full;                 /* set if a text did not fit in `text` */
    size_t used_bytes;
    char text[ETCD_TEXT_BYTES];
};

/*
 * Reads the command line, without argv[0], and the environment. The command line takes precedence.
 * If either names a YAML file, all other flags and variables are dropped, and the caller must pass
 * the file to etcd_yaml_read(). Returns MS_EUSAGE for an unknown flag or an invalid value.
 */
int etcd_settings_read(struct etcd_settings *settings, int argc, char *const argv[],
                       char *const environment[], struct ms_err *err);

/*
 * Parses and stores the value of a flag or an alias. `origin` must live as long as `settings`.
 * Returns MS_EUSAGE if the value does not have the flag's type.
 */
int etcd_settings_set(struct etcd_settings *settings, const struct etcd_flag *flag,
                      const char *value, const char *origin, struct ms_err *err);

/* Returns the setting of the flag with the given name, which must be in the table. */
struct etcd_setting *etcd_settings_get(struct etcd_settings *settings, const char *name);

/*
 * Formats a string that lives as long as `settings`. If there is no space left, returns an empty
 * string and sets settings->is_full.
 */
char *etcd_settings_format(struct etcd_settings *settings, const char *format, ...)
    __attribute__((format(printf, 2, 3), returns_nonnull));

/* Appends a name to a list. */
void etcd_names_add(struct etcd_names *names, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
