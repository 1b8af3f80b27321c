#include "supervisor/etcd/settings.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/config/options.h"
#include "supervisor/etcd/go_syntax.h"

#define VARIABLE_PREFIX "ETCD_"
#define NAME_BYTES      128 /* longer than the name of any flag */
#define NS_PER_MS       1000000

char *etcd_settings_format(struct etcd_settings *settings, const char *format, ...)
{
    char *const dst = settings->text + settings->used_bytes;
    const size_t space_bytes = sizeof(settings->text) - settings->used_bytes;
    va_list arguments;
    int len;

    va_start(arguments, format);
    len = vsnprintf(dst, space_bytes, format, arguments);
    va_end(arguments);
    /* Reserve the buffer's last byte for the empty string that is returned when it is full. */
    if (len < 0 || (size_t)len + 1 >= space_bytes) {
        settings->is_full = true;
        settings->used_bytes = sizeof(settings->text) - 1;
        settings->text[settings->used_bytes] = '\0';
        return settings->text + settings->used_bytes;
    }
    settings->used_bytes += (size_t)len + 1;
    return dst;
}

void etcd_names_add(struct etcd_names *names, const char *format, ...)
{
    static const char more[] = ", ...";
    const size_t used_bytes = strlen(names->text);
    const size_t space_bytes = sizeof(names->text) - used_bytes;
    char name[2 * NAME_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(name, sizeof(name), format, arguments);
    va_end(arguments);
    if (strlen(", ") + strlen(name) + sizeof(more) <= space_bytes) {
        (void)snprintf(names->text + used_bytes, space_bytes, "%s%s", used_bytes > 0 ? ", " : "",
                       name);
    } else if (strcmp(names->text + used_bytes - strlen(more), more) != 0) {
        (void)snprintf(names->text + used_bytes, space_bytes, "%s", more);
    }
}

struct etcd_setting *etcd_settings_get(struct etcd_settings *settings, const char *name)
{
    const struct etcd_flag *flag = etcd_flag_find(name, strlen(name));

    assert(flag != NULL);
    return &settings->of[etcd_flag_position(flag)];
}

/* ---- values ---------------------------------------------------------------------------------- */

/* Returns a list without empty items, and without the white space around each item. */
static const char *tidy_list(struct etcd_settings *settings, const char *list)
{
    char *dst = etcd_settings_format(settings, "%s", list);
    const size_t dst_bytes = strlen(dst) + 1;

    dst[0] = '\0';
    /* The result is never longer than the list, and the caller notices if the settings are full. */
    (void)ms_text_append_items(ms_bytes_of_text(list), dst, dst_bytes);
    return dst;
}

/*
 * Parses a value into out->text and out->number. Returns NULL on success, and otherwise a
 * description of the expected value.
 */
static const char *parse_value(struct etcd_settings *settings, enum etcd_type type,
                               const char *value, struct etcd_setting *out)
{
    bool is_true;

    switch (type) {
    case ETCD_BOOL:
        if (!go_parse_bool(value, &is_true)) {
            return "true or false";
        }
        out->number = is_true;
        out->text = is_true ? "true" : "false";
        return NULL;
    case ETCD_INT:
        if (!go_parse_integer(value, &out->number)) {
            return "an integer";
        }
        break;
    case ETCD_UINT:
        if (!go_parse_integer(value, &out->number) || out->number < 0) {
            return "an integer that is not negative";
        }
        break;
    case ETCD_DURATION:
        if (!go_parse_duration(value, &out->number)) {
            return "a duration with a unit, such as 500ms or 1h30m";
        }
        /* Round up, because 0 often has a special meaning. */
        out->number = out->number / NS_PER_MS + (out->number % NS_PER_MS > 0);
        break;
    case ETCD_LIST:
        out->text = tidy_list(settings, value);
        return NULL;
    case ETCD_STRING:
    case ETCD_LEGACY:
        out->text = etcd_settings_format(settings, "%s", value);
        return NULL;
    }
    out->text = etcd_settings_format(settings, "%" PRId64, out->number);
    return NULL;
}

int etcd_settings_set(struct etcd_settings *settings, const struct etcd_flag *flag,
                      const char *value, const char *origin, struct ms_err *err)
{
    struct etcd_setting setting = {.origin = origin};
    const char *expected = parse_value(settings, flag->type, value, &setting);

    if (settings->is_full) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "cannot store option --%s: the options are too long in total",
                          flag->name);
    }
    if (expected != NULL) {
        return ms_err_set(err, MS_EUSAGE, 0, "option %s must be %s, not \"%.64s\"", origin,
                          expected, value);
    }
    if (setting.text[0] == '\0') {
        setting.text = NULL;
    }
    settings->of[etcd_flag_position(etcd_flag_resolve(flag))] = setting;
    return MS_OK;
}

/* ---- the command line ------------------------------------------------------------------------ */

static int reject_unknown_flag(const char *name, size_t name_bytes, struct ms_err *err)
{
    const struct ms_option *option = ms_option_find(name, name_bytes);
    const int shown_bytes = (int)(name_bytes < NAME_BYTES ? name_bytes : NAME_BYTES);
    char variable[MS_OPTION_NAME_BYTES];

    if (option == NULL) {
        return ms_err_set(err, MS_EUSAGE, 0, "flag provided but not defined: --%.*s", shown_bytes,
                          name);
    }
    ms_option_variable(option, variable);
    return ms_err_set(err, MS_EUSAGE, 0,
                      "flag provided but not defined: --%s; to use this option of metastore, set "
                      "the environment variable %s",
                      option->name, variable);
}

static int reject_operand(const char *operand, struct ms_err *err)
{
    bool is_true;

    if (strcmp(operand, "gateway") == 0 || strcmp(operand, "grpc-proxy") == 0) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "metastore does not include \"etcd %s\"; run it with etcd's own program",
                          operand);
    }
    return ms_err_set(err, MS_EUSAGE, 0, "\"%.128s\" is not a valid flag%s", operand,
                      go_parse_bool(operand, &is_true)
                          ? "; write the value of a Boolean flag after an equals sign"
                          : "");
}

/* Reads the flag at argv[*at] and its value, and advances *at past them. */
static int read_flag(struct etcd_settings *settings, int argc, char *const argv[], int *at,
                     struct ms_err *err)
{
    const char *argument = argv[(*at)++];
    const char *name = argument + (argument[1] == '-' ? 2 : 1);
    const size_t name_bytes = strcspn(name, "=");
    const struct etcd_flag *flag = etcd_flag_find(name, name_bytes);
    const char *value;

    if (strcmp(name, "h") == 0 || strcmp(name, "help") == 0) {
        settings->action = MS_CONFIG_SHOW_HELP;
        return MS_OK;
    }
    if (flag == NULL) {
        return reject_unknown_flag(name, name_bytes, err);
    }
    if (name[name_bytes] == '=') {
        value = name + name_bytes + 1;
    } else if (flag->type == ETCD_BOOL || flag->type == ETCD_LEGACY) {
        value = "true";
    } else if (*at < argc) {
        value = argv[(*at)++];
    } else {
        return ms_err_set(err, MS_EUSAGE, 0, "flag needs an argument: --%s", flag->name);
    }
    return etcd_settings_set(settings, flag, value,
                             etcd_settings_format(settings, "--%s", flag->name), err);
}

static int read_arguments(struct etcd_settings *settings, int argc, char *const argv[],
                          struct ms_err *err)
{
    for (int at = 1; at < argc && settings->action == MS_CONFIG_RUN;) {
        if (strcmp(argv[at], "--") == 0) {
            return at + 1 < argc ? reject_operand(argv[at + 1], err) : MS_OK;
        }
        if (argv[at][0] != '-' || argv[at][1] == '\0') {
            return reject_operand(argv[at], err);
        }
        MS_TRY(read_flag(settings, argc, argv, &at, err));
    }
    return MS_OK;
}

/* ---- the environment ------------------------------------------------------------------------- */

/* Returns the flag that a variable such as "ETCD_DATA_DIR=x" sets, or NULL. */
static const struct etcd_flag *flag_of_variable(const char *variable)
{
    char name[NAME_BYTES];
    size_t name_bytes = 0;

    for (const char *c = variable + strlen(VARIABLE_PREFIX); *c != '='; c++) {
        if (name_bytes == sizeof(name) || islower((unsigned char)*c) || *c == '-') {
            return NULL;
        }
        name[name_bytes++] = *c == '_' ? '-' : (char)tolower((unsigned char)*c);
    }
    return etcd_flag_find(name, name_bytes);
}

/* Returns the value of a variable that starts with ETCD_. Returns NULL if it is empty. */
static const char *value_of_variable(const char *variable)
{
    const char *equals = strchr(variable, '=');

    return strncmp(variable, VARIABLE_PREFIX, strlen(VARIABLE_PREFIX)) == 0 && equals != NULL &&
                   equals[1] != '\0'
               ? equals + 1
               : NULL;
}

static int read_variable(struct etcd_settings *settings, const char *variable, struct ms_err *err)
{
    const char *value = value_of_variable(variable);
    const int name_bytes = (int)strcspn(variable, "=");
    const struct etcd_flag *flag = value != NULL ? flag_of_variable(variable) : NULL;

    if (value == NULL) {
        return MS_OK;
    }
    /* Container images often set ETCD_VERSION, which is not meant as --version. */
    if (flag == NULL || strcmp(flag->name, "version") == 0) {
        etcd_names_add(&settings->unknown, "%.*s", name_bytes, variable);
        return MS_OK;
    }
    if (settings->of[etcd_flag_position(etcd_flag_resolve(flag))].origin != NULL) {
        return MS_OK;
    }
    if (etcd_settings_get(settings, "config-file")->text != NULL) {
        etcd_names_add(&settings->overridden, "%.*s", name_bytes, variable);
        return MS_OK;
    }
    return etcd_settings_set(settings, flag, value,
                             etcd_settings_format(settings, "%.*s", name_bytes, variable), err);
}

static void drop_all_except(struct etcd_settings *settings, const struct etcd_setting *kept)
{
    for (struct etcd_setting *setting = settings->of; setting < settings->of + ETCD_FLAGS_MAX;
         setting++) {
        if (setting != kept && setting->origin != NULL) {
            etcd_names_add(&settings->overridden, "%s", setting->origin);
            *setting = (struct etcd_setting){0};
        }
    }
}

int etcd_settings_read(struct etcd_settings *settings, int argc, char *const argv[],
                       char *const environment[], struct ms_err *err)
{
    static const char file_variable[] = VARIABLE_PREFIX "CONFIG_FILE=";
    const struct etcd_setting *file = etcd_settings_get(settings, "config-file");
    int rc = read_arguments(settings, argc, argv, err);

    if (settings->action == MS_CONFIG_RUN && etcd_settings_get(settings, "version")->number != 0) {
        settings->action = MS_CONFIG_SHOW_VERSION;
    }
    MS_TRY(rc);
    if (settings->action != MS_CONFIG_RUN) {
        return MS_OK;
    }
    /*
     * Look for the variable that names the YAML file first. If there is such a file, the other
     * variables are not parsed.
     */
    for (char *const *variable = environment; *variable != NULL; variable++) {
        if (strncmp(*variable, file_variable, strlen(file_variable)) == 0) {
            MS_TRY(read_variable(settings, *variable, err));
        }
    }
    for (char *const *variable = environment; *variable != NULL; variable++) {
        MS_TRY(read_variable(settings, *variable, err));
    }
    if (file->text != NULL) {
        drop_all_except(settings, file);
    }
    return MS_OK;
}
