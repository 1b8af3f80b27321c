#include "supervisor/ctl/cli/local.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/config/config.h"

#define DEFAULT_SOCKET "./data/1/admin.sock"

/* These paths must match deploy/metastore.service. */
#define SERVICE_CONFIG "/etc/metastore/metastore.ini"
#define SERVICE_SOCKET "/run/metastore/admin.sock"

static bool default_is_service(void)
{
    return access(DEFAULT_SOCKET, F_OK) != 0 && access(SERVICE_CONFIG, F_OK) == 0;
}

const char *local_socket(const struct arguments *arguments)
{
    if (arguments->text[OPTION_SOCKET] != NULL) {
        return arguments->text[OPTION_SOCKET];
    }
    return default_is_service() ? SERVICE_SOCKET : DEFAULT_SOCKET;
}

/*
 * Maps a wildcard listen address to the loopback address. Other addresses are returned unchanged.
 */
static const char *connect_address(const char *listen)
{
    if (strcmp(listen, "0.0.0.0") == 0) {
        return "127.0.0.1";
    }
    return strcmp(listen, "::") == 0 ? "::1" : listen;
}

int local_endpoints(char dst[static LOCAL_ENDPOINTS_BYTES], struct ms_err *err)
{
    char *const argv[] = {(char[]){"metastore"}, (char[]){"--config=" SERVICE_CONFIG}};
    enum ms_config_action action;
    struct ms_config config;
    struct ms_err why;

    if (ms_config_load(default_is_service() ? 2 : 1, argv, NULL, &config, &action, &why) != MS_OK) {
        return ms_err_set(err, MS_EIO, 0, "%s; specify a node with --endpoints", why.text);
    }
    if (config.advertise[0] != '\0') {
        (void)snprintf(dst, LOCAL_ENDPOINTS_BYTES, "%s", config.advertise);
    } else {
        const char *host = connect_address(config.listen);
        const bool needs_brackets = host[0] != '[' && strchr(host, ':') != NULL;

        (void)snprintf(dst, LOCAL_ENDPOINTS_BYTES,
                       needs_brackets ? "%s://[%s]:%" PRIu64 : "%s://%s:%" PRIu64,
                       config.tls_cert[0] != '\0' ? "https" : "http", host, config.port);
    }
    return MS_OK;
}
