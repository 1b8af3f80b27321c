/* Parses AWS's shared files, and finds the sections of the selected profile in them. */
#include "supervisor/backup/s3_profile.h"

#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/os/text_file.h"

#define FILE_BYTES_MAX (16 << 20)
#define NAME_BYTES     128

/* Every other section of a file inherits the keys of this one. It is not the profile "default". */
#define INHERITED_TITLE "DEFAULT"

#define NO_MEMORY "cannot be stored: out of memory"

/* The functions that parse a line return NULL, or what is wrong with the line. */
struct parser {
    json_t *sections;
    json_t *section;
    char key[NAME_BYTES]; /* The last key of the section, or "". */
    size_t key_indent;
};

const char *s3_variable(const char *name, const char *fallback)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : fallback;
}

static json_t *member(const json_t *object, struct ms_bytes name)
{
    return json_object_getn(object, ms_bytes_chars(name), name.len_bytes);
}

/* Takes `value`, which may be NULL. */
static const char *take_member(json_t *object, struct ms_bytes name, json_t *value)
{
    return json_object_setn_new_nocheck(object, ms_bytes_chars(name), name.len_bytes, value) == 0
               ? NULL
               : NO_MEMORY;
}

static json_t *create_value(struct ms_bytes text)
{
    text = ms_text_unquote(text);
    return json_stringn_nocheck(ms_bytes_chars(text), text.len_bytes);
}

/* Splits a line at the first of `separators`. Returns false if there is none, or no name. */
static bool split(struct ms_bytes line, const char *separators, struct ms_bytes *name,
                  struct ms_bytes *value)
{
    for (size_t i = 0; i < line.len_bytes; i++) {
        if (strchr(separators, line.data[i]) != NULL) {
            *name = ms_text_trim(ms_bytes_of(line.data, i));
            *value = ms_text_trim(ms_bytes_of(line.data + i + 1, line.len_bytes - i - 1));
            return name->len_bytes > 0;
        }
    }
    return false;
}

static const char *parse_title(struct parser *parser, struct ms_bytes line)
{
    const uint8_t *end = memrchr(line.data, ']', line.len_bytes);
    struct ms_bytes title;

    if (end == NULL) {
        return "lacks a closing bracket";
    }
    title = ms_bytes_of(line.data + 1, (size_t)(end - line.data) - 1);
    if (member(parser->sections, title) != NULL) {
        return "repeats the title of an earlier section";
    }
    parser->section = json_object();
    parser->key[0] = '\0';
    return take_member(parser->sections, title, parser->section);
}

static const char *parse_key(struct parser *parser, struct ms_bytes line)
{
    struct ms_bytes name;
    struct ms_bytes value;

    if (parser->section == NULL) {
        return "is not in a section, such as [default]";
    }
    if (!split(line, "=:", &name, &value) || name.len_bytes >= sizeof(parser->key)) {
        return "is not of the form NAME = VALUE";
    }
    for (size_t i = 0; i < name.len_bytes; i++) {
        parser->key[i] = (char)tolower(name.data[i]);
    }
    parser->key[name.len_bytes] = '\0';
    if (json_object_get(parser->section, parser->key) != NULL) {
        return "repeats an earlier key of its section";
    }
    return take_member(parser->section, ms_bytes_of_text(parser->key),
                       value.len_bytes > 0 ? create_value(value) : json_object());
}

/* Parses a line that is indented further than the last key. */
static const char *parse_continuation(struct parser *parser, struct ms_bytes line)
{
    json_t *parent = json_object_get(parser->section, parser->key);
    struct ms_bytes name;
    struct ms_bytes value;

    if (!json_is_object(parent)) {
        /* No setting that is used may have several lines, so it is enough to note that it has. */
        return take_member(parser->section, ms_bytes_of_text(parser->key), json_string("...\n..."));
    }
    return split(line, "=", &name, &value) ? take_member(parent, name, create_value(value))
                                           : "is indented, but not of the form NAME = VALUE";
}

static int parse(struct ms_bytes text, const char *path, json_t *sections, struct ms_err *err)
{
    struct parser parser = {.sections = sections};

    for (size_t number = 1; text.len_bytes > 0; number++) {
        const size_t indent = strspn(ms_bytes_chars(text), " \t");
        const char *problem;
        struct ms_bytes line;

        (void)ms_text_take_line(&text, &line);
        line = ms_text_trim(ms_text_strip_comment(line, "#;"));
        if (line.len_bytes == 0) {
            continue;
        }
        if (parser.key[0] != '\0' && indent > parser.key_indent) {
            problem = parse_continuation(&parser, line);
        } else {
            parser.key_indent = indent;
            problem = line.data[0] == '[' ? parse_title(&parser, line) : parse_key(&parser, line);
        }
        if (problem != NULL) {
            return ms_err_set(err, MS_EINVAL, 0, "line %zu of %s %s", number, path, problem);
        }
    }
    return MS_OK;
}

int s3_profile_read_file(const char *path, json_t **sections, struct ms_err *err)
{
    const bool is_at_home = strncmp(path, "~/", 2) == 0;
    char expanded[PATH_MAX];
    struct ms_bytes content;
    char *text;
    int rc;

    *sections = json_object();
    (void)snprintf(expanded, sizeof(expanded), "%s%s", is_at_home ? s3_variable("HOME", "") : "",
                   path + is_at_home);
    if (access(expanded, F_OK) != 0) {
        /* AWS's command line would expand these, and might then find a file. */
        return strchr(path, '$') != NULL || (path[0] == '~' && !is_at_home)
                   ? ms_err_set(err, MS_EINVAL, 0, "cannot find %s; give its full path", path)
                   : MS_OK;
    }
    text = malloc(FILE_BYTES_MAX);
    if (text == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot read %s: out of memory", path);
    }
    rc = ms_text_file_take(open(expanded, O_RDONLY | O_CLOEXEC), expanded, text, FILE_BYTES_MAX,
                           &content, err) == MS_OK
             ? parse(content, expanded, *sections, err)
             : MS_EINVAL;
    free(text);
    return rc;
}

/* Returns true if `title` is `kind` and `name`, as in [profile "name"]. A NULL kind has no word. */
static bool is_title_of(struct ms_bytes title, const char *kind, const char *name)
{
    struct ms_bytes rest = title;

    if (kind == NULL || (strcmp(kind, "profile") == 0 && ms_bytes_equal_text(title, "default"))) {
        return ms_bytes_equal_text(title, name);
    }
    if (!ms_bytes_skip(&rest, kind) || rest.len_bytes == 0 || !isblank(rest.data[0])) {
        return false;
    }
    rest = ms_text_trim(rest);
    /* A name with a space needs quotes. */
    return ms_bytes_equal_text(ms_text_unquote(rest), name) &&
           (strpbrk(name, " \t") == NULL || !ms_bytes_equal_text(rest, name));
}

/* Sets *out to a new reference to the last section with this kind and name, if there is one. */
static int find_section(json_t *sections, const char *kind, const char *name, json_t **out,
                        struct ms_err *err)
{
    json_t *inherited = json_object_get(sections, INHERITED_TITLE);
    json_t *found = NULL;
    const char *padded = NULL;
    const char *title;
    json_t *section;

    json_object_foreach(sections, title, section)
    {
        if (is_title_of(ms_bytes_of_text(title), kind, name)) {
            found = section;
        } else if (is_title_of(ms_text_trim(ms_bytes_of_text(title)), kind, name)) {
            padded = title;
        }
    }
    /* AWS's SDKs disagree on such a section, and either choice could sign with the wrong key. */
    if (padded != NULL && found == NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "remove the spaces next to the brackets of [%s]",
                          padded);
    }
    *out = json_incref(found);
    return found == NULL || inherited == NULL || json_object_update_missing(found, inherited) == 0
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "the profile " NO_MEMORY);
}

static int read_shared_file(const char *variable, const char *standard, json_t **sections,
                            struct ms_err *err)
{
    const char *path = getenv(variable);
    struct ms_err cause;
    const int rc = s3_profile_read_file(path != NULL ? path : standard, sections, &cause);

    return rc == MS_OK ? MS_OK : ms_err_set(err, rc, 0, "%s (%s)", cause.text, variable);
}

static int select_sections(struct s3_profile *profile, json_t *config, json_t *credentials,
                           struct ms_err *err)
{
    const char *name = s3_variable("AWS_PROFILE", s3_variable("AWS_DEFAULT_PROFILE", "default"));
    const char *services;

    /* AWS's SDKs disagree on which of them counts. */
    if (strcmp(name, s3_variable("AWS_DEFAULT_PROFILE", name)) != 0) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "AWS_PROFILE and AWS_DEFAULT_PROFILE differ; unset one of them");
    }
    MS_TRY(find_section(config, "profile", name, &profile->config, err));
    MS_TRY(find_section(credentials, NULL, name, &profile->credentials, err));
    if (profile->config == NULL && profile->credentials == NULL && strcmp(name, "default") != 0) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot find [profile %s] in the configuration file, or [%s] in the "
                          "credentials file (AWS_PROFILE, AWS_DEFAULT_PROFILE)",
                          name, name);
    }
    profile->merged = profile->config != NULL ? json_copy(profile->config) : json_object();
    if (profile->merged == NULL ||
        (profile->credentials != NULL &&
         json_object_update(profile->merged, profile->credentials) != 0)) {
        return ms_err_set(err, MS_ENOMEM, 0, "the profile " NO_MEMORY);
    }
    services = s3_profile_get(profile->merged, "services");
    if (services == NULL || services[0] == '\0') {
        return MS_OK;
    }
    MS_TRY(find_section(config, "services", services, &profile->services, err));
    return profile->services != NULL
               ? MS_OK
               : ms_err_set(err, MS_EINVAL, 0, "cannot find [services %s]", services);
}

int s3_profile_init(struct s3_profile *profile, struct ms_err *err)
{
    json_t *config = NULL;
    json_t *credentials = NULL;
    int rc;

    *profile = (struct s3_profile){};
    MS_TRY_GOTO(out, read_shared_file("AWS_CONFIG_FILE", "~/.aws/config", &config, err));
    MS_TRY_GOTO(out, read_shared_file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials",
                                      &credentials, err));
    rc = select_sections(profile, config, credentials, err);
out:
    json_decref(config);
    json_decref(credentials);
    return rc;
}

void s3_profile_fini(struct s3_profile *profile)
{
    json_decref(profile->config);
    json_decref(profile->credentials);
    json_decref(profile->merged);
    json_decref(profile->services);
}

const char *s3_profile_get(const json_t *section, const char *name)
{
    const char *dot = strchr(name, '.');
    const json_t *value =
        dot == NULL
            ? json_object_get(section, name)
            : json_object_get(json_object_getn(section, name, (size_t)(dot - name)), dot + 1);

    return json_is_object(value) ? "" : json_string_value(value);
}
