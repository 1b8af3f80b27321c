#include "supervisor/etcd/yaml_file.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

#include "common/os/file.h"
#include "supervisor/etcd/go_syntax.h"

/*
 * Maximum nesting depth of the YAML file. It bounds libyaml's parsing time, which is quadratic in
 * the depth. A valid file needs only three levels.
 */
#define DEPTH_MAX 16
/*
 * Maximum number of keys in one YAML mapping. It bounds the parsing time, because YAML aliases can
 * make the same mapping be read many times.
 */
#define KEYS_MAX 512

#define CLIENT_SECTION "client-transport-security"
#define PEER_SECTION   "peer-transport-security"

/*
 * The nested mappings (sections) of the YAML file. A key in a section sets the flag whose name is
 * the section's prefix followed by the key.
 */
static const struct section {
    const char *name;
    const char *prefix;
} sections[] = {{CLIENT_SECTION, ""},
                {PEER_SECTION, "peer-"},
                {"socket-options", "socket-"},
                {"discovery-config", "discovery-"}};

/* The YAML keys whose flag name is not simply the section's prefix followed by the key. */
static const struct {
    const char *section;
    const char *key;
    const char *flag;
} renamed[] = {
    {CLIENT_SECTION, "allowed-cn", "client-cert-allowed-cn"},
    {CLIENT_SECTION, "allowed-hostname", "client-cert-allowed-hostname"},
    {PEER_SECTION, "allowed-cn", "peer-cert-allowed-cn"},
    {PEER_SECTION, "allowed-hostname", "peer-cert-allowed-hostname"},
    {"", "experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"},
};

/* Fields of etcd's Go structs that restrict access. etcd accepts them as undocumented keys. */
static const char *const go_fields[] = {"ClientTLSInfo", "PeerTLSInfo", "HostWhitelist", NULL};

static const struct section top_level = {"", ""};

struct reader {
    struct etcd_settings *settings;
    const char *path;
    yaml_document_t document;
};

static const char *text_of(const yaml_node_t *scalar)
{
    return (const char *)scalar->data.scalar.value;
}

static bool is_one_of(const char *text, const char *const words[])
{
    for (; *words != NULL; words++) {
        if (strcasecmp(text, *words) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns true for a scalar that can be used as a C string. */
static bool is_text(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE && strlen(text_of(node)) == node->data.scalar.length;
}

static bool is_null(const yaml_node_t *node)
{
    static const char *const nulls[] = {"", "~", "null", NULL};

    return is_text(node) && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           is_one_of(text_of(node), nulls);
}

static int reject_node(const struct reader *reader, const yaml_node_t *node, const char *problem,
                       struct ms_err *err)
{
    return ms_err_set(err, MS_EUSAGE, 0, "%s:%zu: %s", reader->path, node->start_mark.line + 1,
                      problem);
}

/* Parses an integer. Templates often write a large one in floating-point form, as in 8e+09. */
static bool parse_integer(const char *text, int64_t *out)
{
    char *end;
    const double value = strtod(text, &end);

    if (go_parse_integer(text, out)) {
        return true;
    }
    if (end == text || *end != '\0' || !(value > -9e18 && value < 9e18)) {
        return false;
    }
    *out = (int64_t)value;
    return (double)*out == value;
}

/* Converts a YAML scalar to the syntax of the command line. */
static const char *as_flag_value(struct etcd_settings *settings, enum etcd_type type,
                                 const char *text)
{
    static const char *const trues[] = {"y", "yes", "on", NULL};
    static const char *const falses[] = {"n", "no", "off", NULL};
    int64_t number;

    if (type == ETCD_BOOL) {
        return is_one_of(text, trues) ? "true" : is_one_of(text, falses) ? "false" : text;
    }
    if ((type == ETCD_INT || type == ETCD_UINT || type == ETCD_DURATION) &&
        parse_integer(text, &number)) {
        return etcd_settings_format(settings, "%" PRId64 "%s", number,
                                    type == ETCD_DURATION ? "ns" : "");
    }
    return text;
}

static int read_list(struct reader *reader, const struct etcd_flag *flag, const yaml_node_t *list,
                     const char *origin, struct ms_err *err)
{
    const yaml_node_item_t *items = list->data.sequence.items.start;
    char joined[MS_CONFIG_CLUSTER_BYTES] = "";
    size_t used_bytes = 0;

    for (; items < list->data.sequence.items.top; items++) {
        const yaml_node_t *item = yaml_document_get_node(&reader->document, *items);

        if (!is_text(item)) {
            return ms_err_set(err, MS_EUSAGE, 0, "option %s must be a list of strings", origin);
        }
        /* Splitting such a name would admit each of its parts. */
        if (strstr(flag->name, "allowed-cn") != NULL && strchr(text_of(item), ',') != NULL) {
            return ms_err_set(
                err, MS_EUSAGE, 0,
                "option %s cannot list a name with a comma; use allowed-hostname, or another common name",
                origin);
        }
        used_bytes += (size_t)snprintf(joined + used_bytes, sizeof(joined) - used_bytes, "%s,",
                                       text_of(item));
        if (used_bytes >= sizeof(joined)) {
            return ms_err_set(err, MS_EUSAGE, 0, "option %s is too long", origin);
        }
    }
    return etcd_settings_set(reader->settings, flag, joined, origin, err);
}

static const struct etcd_flag *flag_of_key(const struct section *section, const char *key)
{
    char name[128];

    for (size_t i = 0; i < sizeof(renamed) / sizeof(renamed[0]); i++) {
        if (strcmp(renamed[i].section, section->name) == 0 &&
            strcasecmp(renamed[i].key, key) == 0) {
            return etcd_flag_find(renamed[i].flag, strlen(renamed[i].flag));
        }
    }
    (void)snprintf(name, sizeof(name), "%s%s", section->prefix, key);
    for (char *c = name; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return strcmp(name, "config-file") != 0 && strcmp(name, "version") != 0
               ? etcd_flag_find(name, strlen(name))
               : NULL;
}

static int read_value(struct reader *reader, const struct section *section, const yaml_node_t *key,
                      const yaml_node_t *value, struct ms_err *err)
{
    struct etcd_settings *settings = reader->settings;
    const struct etcd_flag *flag = flag_of_key(section, text_of(key));
    const char *origin = etcd_settings_format(settings, "%s%s%.64s (%s:%zu)", section->name,
                                              section == &top_level ? "" : ".", text_of(key),
                                              reader->path, key->start_mark.line + 1);

    if (is_one_of(text_of(key), go_fields)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option %s is not supported; use the names of flags as keys", origin);
    }
    if (flag == NULL) {
        etcd_names_add(&settings->unknown, "%s", origin);
        return MS_OK;
    }
    if (flag->type == ETCD_LIST && value->type == YAML_SEQUENCE_NODE) {
        /*
         * Ignore an empty list, so that it cannot clear a value that another YAML key gave this
         * flag.
         */
        return value->data.sequence.items.start == value->data.sequence.items.top
                   ? MS_OK
                   : read_list(reader, flag, value, origin, err);
    }
    if (!is_text(value)) {
        return ms_err_set(err, MS_EUSAGE, 0, "option %s must be a single value", origin);
    }
    return etcd_settings_set(settings, flag, as_flag_value(settings, flag->type, text_of(value)),
                             origin, err);
}

static const struct section *find_section(const char *name)
{
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        if (strcasecmp(sections[i].name, name) == 0) {
            return &sections[i];
        }
    }
    return NULL;
}

/* Reads the top-level mapping, a section, or a mapping that the merge key "<<" inserts. */
static int read_mapping(struct reader *reader, const struct section *section,
                        const yaml_node_t *mapping, bool is_merged, struct ms_err *err)
{
    const yaml_node_pair_t *pair = mapping->data.mapping.pairs.start;

    if (mapping->type != YAML_MAPPING_NODE) {
        return reject_node(reader, mapping, "expected lines of the form \"name: value\"", err);
    }
    if (mapping->data.mapping.pairs.top - pair > KEYS_MAX) {
        return reject_node(reader, mapping, "too many keys", err);
    }
    for (; pair < mapping->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = yaml_document_get_node(&reader->document, pair->key);
        const yaml_node_t *value = yaml_document_get_node(&reader->document, pair->value);

        if (!is_text(key)) {
            return reject_node(reader, key, "expected the name of an option", err);
        }
        if (reader->settings->is_full) {
            return reject_node(reader, key, "the options are too long", err);
        }
        if (is_null(value)) {
            continue;
        }
        if (strcmp(text_of(key), "<<") == 0) {
            MS_TRY(is_merged ? reject_node(reader, key, "merge keys must not be nested", err)
                             : read_mapping(reader, section, value, true, err));
        } else if (section == &top_level && find_section(text_of(key)) != NULL) {
            MS_TRY(read_mapping(reader, find_section(text_of(key)), value, is_merged, err));
        } else {
            MS_TRY(read_value(reader, section, key, value, err));
        }
    }
    return MS_OK;
}

static int reject_syntax(const char *path, const yaml_parser_t *parser, const uint8_t *text,
                         struct ms_err *err)
{
    size_t line = parser->problem_mark.line + 1;

    if (parser->error == YAML_MEMORY_ERROR) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot read %s: out of memory", path);
    }
    /* For an invalid character, libyaml reports only the offset. */
    for (size_t i = 0; parser->error == YAML_READER_ERROR && i < parser->problem_offset; i++) {
        line += text[i] == '\n';
    }
    return ms_err_set(err, MS_EUSAGE, 0, "%s:%zu: invalid YAML: %s%s%s", path, line,
                      parser->problem, parser->context != NULL ? " " : "",
                      parser->context != NULL ? parser->context : "");
}

/* Checks the syntax and the depth of the first document. */
static int check_depth(const char *path, yaml_parser_t *parser, const uint8_t *text,
                       struct ms_err *err)
{
    yaml_event_type_t type;
    int depth = 0;

    do {
        yaml_event_t event;

        if (!yaml_parser_parse(parser, &event)) {
            return reject_syntax(path, parser, text, err);
        }
        type = event.type;
        yaml_event_delete(&event);
        depth += (type == YAML_MAPPING_START_EVENT || type == YAML_SEQUENCE_START_EVENT) -
                 (type == YAML_MAPPING_END_EVENT || type == YAML_SEQUENCE_END_EVENT);
        if (depth > DEPTH_MAX) {
            return ms_err_set(err, MS_EUSAGE, 0, "%s:%zu: the YAML is nested too deeply", path,
                              parser->mark.line + 1);
        }
    } while (type != YAML_DOCUMENT_END_EVENT && type != YAML_STREAM_END_EVENT);
    return MS_OK;
}

static int read_document(struct reader *reader, yaml_parser_t *parser, const uint8_t *text,
                         struct ms_err *err)
{
    const yaml_node_t *root;
    int rc = MS_OK;

    if (!yaml_parser_load(parser, &reader->document)) {
        return reject_syntax(reader->path, parser, text, err);
    }
    root = yaml_document_get_root_node(&reader->document);
    if (root != NULL && !is_null(root)) {
        rc = read_mapping(reader, &top_level, root, false, err);
    }
    yaml_document_delete(&reader->document);
    return rc;
}

static int parse(struct reader *reader, const uint8_t *text, size_t len_bytes, struct ms_err *err)
{
    for (int pass = 0; pass < 2; pass++) {
        yaml_parser_t parser;
        int rc;

        if (!yaml_parser_initialize(&parser)) {
            return ms_err_set(err, MS_ENOMEM, 0, "cannot read %s: out of memory", reader->path);
        }
        yaml_parser_set_input_string(&parser, text, len_bytes);
        rc = pass == 0 ? check_depth(reader->path, &parser, text, err)
                       : read_document(reader, &parser, text, err);
        yaml_parser_delete(&parser);
        MS_TRY(rc);
    }
    return MS_OK;
}

int etcd_yaml_read(struct etcd_settings *settings, const char *path, struct ms_err *err)
{
    struct reader reader = {.settings = settings, .path = path};
    uint8_t *text = malloc(ETCD_YAML_BYTES_MAX + 1);
    const int fd = text != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    const ssize_t len = fd >= 0 ? ms_file_read(fd, text, ETCD_YAML_BYTES_MAX + 1) : -1;
    int rc;

    if (len < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read the configuration file %s", path);
    } else if (len > ETCD_YAML_BYTES_MAX) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "the configuration file %s is larger than %d bytes",
                        path, ETCD_YAML_BYTES_MAX);
    } else {
        rc = parse(&reader, text, (size_t)len, err);
    }
    ms_file_close(fd);
    free(text);
    return rc;
}
