#include "supervisor/ctl/cli/etcd_node.h"

#include <jansson.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/listen_urls.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "supervisor/admin/address.h"

#define SOCKET_NAME "/admin.sock"
#define LINE_BYTES  256 /* A line of /proc/net/unix ends with a path of at most 108 bytes. */
#define TIMEOUT_S   5

/* The value of the column Flags of /proc/net/unix for a listening socket. */
#define LISTENING " 00010000 "

static bool is_trusted(uid_t owner)
{
    struct passwd *etcd = NULL;
    struct passwd entry;
    char strings[4096];

    (void)getpwnam_r("etcd", &entry, strings, sizeof(strings), &etcd);
    return owner == 0 || owner == geteuid() || (etcd != NULL && owner == etcd->pw_uid);
}

/* Returns the path in a line of /proc/net/unix if it is such a node's admin socket, or NULL. */
static const char *socket_in(char *line)
{
    const char *path = strchr(line, '/');
    char member[LINE_BYTES + sizeof(MS_NODE_ETCD_MEMBER)];
    const char *name;
    struct stat st;

    line[strcspn(line, "\n")] = '\0';
    name = strrchr(line, '/');
    if (path == NULL || path == line || path[-1] != ' ' || strstr(line, LISTENING) == NULL ||
        strcmp(name, SOCKET_NAME) != 0 || lstat(path, &st) != 0 || !S_ISSOCK(st.st_mode) ||
        !is_trusted(st.st_uid)) {
        return NULL;
    }
    (void)snprintf(member, sizeof(member), "%.*s/" MS_NODE_ETCD_MEMBER, (int)(name - path), path);
    return access(member, F_OK) == 0 ? path : NULL;
}

/* Returns the number of nodes below `dir`, and writes the socket of the first to dst. */
static size_t find_below(const char *dir, char *dst, size_t dst_bytes)
{
    FILE *sockets = fopen("/proc/net/unix", "re");
    char line[LINE_BYTES];
    size_t count = 0;

    if (sockets == NULL) {
        return 0;
    }
    while (count < 2 && fgets(line, sizeof(line), sockets) != NULL) {
        const char *path = socket_in(line);

        if (path == NULL || strncmp(path, dir, strlen(dir)) != 0 || path[strlen(dir)] != '/') {
            continue;
        }
        if (count == 0) {
            (void)snprintf(dst, dst_bytes, "%s", path);
            count++;
        } else if (strcmp(path, dst) != 0) {
            (void)fprintf(stderr,
                          "note: several nodes are running, such as %s and %s; choose one with -S "
                          "or -e\n",
                          dst, path);
            count++;
        }
    }
    (void)fclose(sockets);
    return count;
}

bool etcd_node_find(char *dst, size_t dst_bytes)
{
    char here[PATH_MAX];
    const size_t count = getcwd(here, sizeof(here)) != NULL ? find_below(here, dst, dst_bytes) : 0;

    return (count > 0 ? count : find_below("", dst, dst_bytes)) == 1;
}

/* Returns the node's status, which the caller owns, or NULL. */
static json_t *read_status(const char *path)
{
    static const char command[] = "--json status\n";
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    json_t *status = NULL;

    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
        admin_address_connect(fd, path) == 0 &&
        send(fd, command, strlen(command), MSG_NOSIGNAL) == (ssize_t)strlen(command)) {
        status = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL);
    }
    ms_file_close(fd);
    return status;
}

bool etcd_node_client_urls(const char *path, char *dst, size_t dst_bytes)
{
    json_t *status = read_status(path);
    const json_t *urls = json_object_get(json_object_get(status, "listeners"), "clients");

    dst[0] = '\0';
    for (size_t i = 0; json_is_string(json_array_get(urls, i)); i++) {
        ms_listen_urls_append(dst, dst_bytes, json_string_value(json_array_get(urls, i)));
    }
    json_decref(status);
    return dst[0] != '\0';
}
