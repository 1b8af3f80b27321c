/*
 * Fuzzes the decryption of backups, and the parsers for their file names, S3 responses and AWS
 * settings. A fuzzer cannot forge a checksum, so the input also describes a change to a valid
 * backup, which must then be rejected.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/le.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/s3.h"
#include "supervisor/backup/s3_credentials.h"
#include "supervisor/backup/s3_http.h"
#include "supervisor/backup/s3_xml.h"
#include "supervisor/backup/series.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The linker's --wrap option puts these functions in place of the network. */
int __wrap_s3_http_send(struct s3_http *http, const struct s3_http_request *request,
                        struct ms_err *err);
const char *__wrap_fetch_header(const struct fetch *http, const char *name);
bool __wrap_fetch_is_whole(const struct fetch *http);

static const struct ms_cluster_keys keys = {.count = 1};
static const struct backup_monitor monitor = {.cancel_fd = -1};

static struct {
    char text[65536];
    char *responses; /* Those that remain, as "CONTENT-RANGE|BODY|CONTENT-RANGE|BODY". */
    const char *range;
    uint64_t sent_bytes;
} server;

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static int append(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)err;
    require(write(*(const int *)ctx, data, len_bytes) == (ssize_t)len_bytes);
    return MS_OK;
}

/* The plaintext of the valid backup is all zeros, so nothing else may ever be delivered. */
static int expect_zeros(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)err;
    require(sodium_is_zero(data, len_bytes) == 1);
    return MS_OK;
}

static int decode(int fd)
{
    const struct backup_sink sink = {.write = expect_zeros};
    struct ms_err err;

    return backup_decode(fd, "input", &keys, sink, &err);
}

/* The input holds the size of the plaintext, an offset, and the bytes to XOR there. */
static void change_valid_backup(int fd, const uint8_t *data, size_t size)
{
    static struct backup_encoder encoder;
    static const uint8_t zeros[2 * BACKUP_CHUNK_BYTES + 2];
    const struct backup_sink sink = {.write = append, .ctx = &fd};
    bool is_changed = false;
    off_t at;

    require(ftruncate(fd, 0) == 0 && lseek(fd, 0, SEEK_SET) == 0);
    require(backup_encoder_init(&encoder, &keys, sink, NULL) == MS_OK);
    require(backup_encoder_write(&encoder, zeros, ms_le_get_u32(data) % sizeof(zeros), NULL) ==
            MS_OK);
    require(backup_encoder_finish(&encoder, NULL) == MS_OK);
    at = ms_le_get_u32(data + 4) % (lseek(fd, 0, SEEK_END) + 1);
    if (size == 8) {
        is_changed = at < lseek(fd, 0, SEEK_END);
        require(ftruncate(fd, at) == 0);
    }
    for (size_t i = 8; i < size && i < 64; i++, at++) {
        uint8_t byte = 0;

        is_changed = ms_file_read_at(fd, &byte, 1, at) != 1 || data[i] != 0 || is_changed;
        byte ^= data[i];
        require(ms_file_write_at(fd, &byte, 1, at));
    }
    require((decode(fd) != MS_OK) == is_changed);
}

int __wrap_s3_http_send(struct s3_http *http, const struct s3_http_request *request,
                        struct ms_err *err)
{
    require(strpbrk(request->url, "\r\n") == NULL);
    for (size_t i = 0; i < S3_HTTP_HEADERS_MAX; i++) {
        const char *value = request->headers[i].value;

        require(value == NULL || strpbrk(value, "\r\n") == NULL);
    }
    server.range = strsep(&server.responses, "|");
    if (server.responses == NULL) {
        server.range = "";
        return ms_err_set(err, MS_EIO, 0, "no response is left");
    }
    free(http->fetch.body);
    http->fetch.body = strdup(strsep(&server.responses, "|"));
    require(http->fetch.body != NULL);
    http->fetch.body_bytes = strlen(http->fetch.body);
    http->fetch.status = 200;
    server.sent_bytes += http->fetch.body_bytes;
    return MS_OK;
}

const char *__wrap_fetch_header(const struct fetch *http, const char *name)
{
    (void)http;
    return strcmp(name, "Content-Range") == 0 ? server.range : "";
}

bool __wrap_fetch_is_whole(const struct fetch *http)
{
    (void)http;
    return server.range[0] == '\0';
}

static void serve(const char *text)
{
    (void)snprintf(server.text, sizeof(server.text), "%s", text);
    server.responses = server.text;
    server.sent_bytes = 0;
}

static int expect_name(void *ctx, const char *name, uint64_t size_bytes, bool is_archived,
                       struct ms_err *err)
{
    (void)ctx;
    (void)size_bytes;
    (void)is_archived;
    (void)err;
    require(strchr(name, '/') == NULL);
    return MS_OK;
}

/* The file `fd` is the AWS configuration, and `text` holds the responses with credentials. */
static void read_settings(int fd, const char *text)
{
    struct s3_settings settings = {0};
    struct ms_err err;
    char path[32];
    char url[1024];

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    require(clearenv() == 0 && setenv("AWS_CONFIG_FILE", path, 1) == 0);
    serve(text);
    if (s3_credentials_refresh(&settings, &monitor, &err) == MS_OK) {
        s3_settings_locate(&settings, settings.region, "bucket", url, sizeof(url));
        require(strncasecmp(url, "http", 4) == 0 && strpbrk(url, "\r\n") == NULL);
        require(strpbrk(settings.key_id, "\r\n") == NULL &&
                strpbrk(settings.token, "\r\n") == NULL);
    }
}

/* A download in ranges may succeed only if it has all the bytes that the server has announced. */
static void list_and_download(int fd, const char *text)
{
    struct ms_err err;
    struct s3 *s3;

    require(clearenv() == 0 && setenv("AWS_ACCESS_KEY_ID", "id", 1) == 0 &&
            setenv("AWS_SECRET_ACCESS_KEY", "secret", 1) == 0);
    require(s3_create(&monitor, &s3, &err) == MS_OK && ftruncate(fd, 0) == 0);
    serve(text);
    (void)s3_list(s3, "s3://bucket/prod/m", expect_name, NULL, &err);
    serve(text);
    if (s3_download(s3, "s3://bucket/b", fd, &err) == MS_OK && server.range[0] != '\0') {
        require(strtoull(strchrnul(server.range, '/') + 1, NULL, 10) == server.sent_bytes);
        require(lseek(fd, 0, SEEK_END) == (off_t)server.sent_bytes);
    }
    s3_destroy(s3);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int fd = memfd_create("backup", MFD_CLOEXEC);
    char *text = strndup((const char *)data, size);
    struct backup_name name;
    char code[16];

    require(fd >= 0 && text != NULL);
    require(!backup_name_parse(text, &name) || name.sequence > 0);
    require(s3_xml_find(text, "Code", code, sizeof(code)) ? strlen(code) < sizeof(code)
                                                          : code[0] == '\0');
    (void)append(&fd, data, size, NULL);
    require(decode(fd) != MS_OK);
    read_settings(fd, text);
    list_and_download(fd, text);
    if (size >= 8) {
        change_valid_backup(fd, data, size);
    }
    free(text);
    (void)close(fd);
    return 0;
}
