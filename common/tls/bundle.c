/*
 * A bundle is a memfd that holds a struct header, followed by the contents of the files in the
 * order of enum ms_tls_file. The memfd is sealed, so a worker cannot change the bundle that the
 * supervisor will pass to other workers.
 */
#include "common/tls/bundle.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/os/file.h"

/*
 * Size limit for one TLS file. It is this high because the revocation list of a large organization
 * can take several megabytes.
 */
#define FILE_BYTES_MAX ((size_t)16 << 20)
#define SEALS          (F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL)

struct header {
    struct ms_tls_settings settings;
    uint32_t file_bytes[MS_TLS_FILE_COUNT];
};

const char *ms_tls_file_name(enum ms_tls_file file)
{
    static const char *const names[MS_TLS_FILE_COUNT] = {
        [MS_TLS_CERT] = "TLS certificate",
        [MS_TLS_KEY] = "TLS key",
        [MS_TLS_CA] = "TLS CA file",
        [MS_TLS_CRL] = "TLS revocation list",
        [MS_TLS_CLUSTER_KEY] = "cluster key file",
        [MS_TLS_CLIENT_CERT] = "TLS client certificate",
        [MS_TLS_CLIENT_KEY] = "TLS client key",
    };

    return names[file];
}

/*
 * Opens one TLS file, or returns -1 with errno set. Symbolic links inside the data directory are
 * not followed, because a compromised storaged could create such links.
 */
static int open_file(const struct ms_tls_settings *settings, enum ms_tls_file file)
{
    char path[sizeof(settings->paths[file])];
    char *rest = path + settings->data_dir_bytes + 1;
    int fd;

    if (settings->data_dir_bytes == 0 || (file != MS_TLS_CERT && file != MS_TLS_KEY)) {
        return ms_file_open(AT_FDCWD, settings->paths[file], O_RDONLY);
    }
    memcpy(path, settings->paths[file], sizeof(path));
    path[settings->data_dir_bytes] = '\0';
    fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    while (fd >= 0 && rest != NULL) {
        const char *name = strsep(&rest, "/");
        const int dir_fd = fd;
        int saved;

        fd = rest != NULL ? openat(dir_fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
                          : ms_file_open(dir_fd, name, O_RDONLY | O_NOFOLLOW);
        saved = errno;
        (void)close(dir_fd);
        errno = saved;
    }
    return fd;
}

/*
 * Copies one file to `offset` in the bundle, and records its length in the header. An empty file is
 * an error, because a length of 0 means that no file is configured.
 */
static int copy_file(struct header *header, enum ms_tls_file file, int bundle_fd, off_t offset,
                     struct ms_err *err)
{
    const char *name = ms_tls_file_name(file);
    const char *path = header->settings.paths[file];
    const int fd = open_file(&header->settings, file);
    uint8_t chunk[16384];
    size_t len_bytes = 0;
    ssize_t read_bytes;
    int rc = MS_OK;

    if (fd < 0 && (errno == EISDIR || errno == EISNAM)) {
        return ms_err_set(err, MS_EINVAL, 0, "%s %s is not a regular file", name, path);
    }
    if (fd < 0) {
        return ms_err_set(err, MS_EINVAL, errno, "cannot open %s %s", name, path);
    }
    if (file == MS_TLS_CLUSTER_KEY) {
        MS_TRY_GOTO(out, ms_cluster_key_check_mode(fd, path, err));
    }
    while ((read_bytes = ms_file_read(fd, chunk, sizeof(chunk))) > 0) {
        if (len_bytes + (size_t)read_bytes > FILE_BYTES_MAX) {
            rc = ms_err_set(err, MS_EINVAL, 0, "%s %s is larger than %zu bytes", name, path,
                            FILE_BYTES_MAX);
            goto out;
        }
        if (!ms_file_write_at(bundle_fd, chunk, (size_t)read_bytes, offset + (off_t)len_bytes)) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot copy %s %s into memory", name, path);
            goto out;
        }
        len_bytes += (size_t)read_bytes;
    }
    if (read_bytes < 0) {
        rc = ms_err_set(err, MS_EINVAL, errno, "cannot read %s %s", name, path);
    } else if (len_bytes == 0) {
        rc = ms_err_set(err, MS_EINVAL, 0, "%s %s is empty", name, path);
    }
    header->file_bytes[file] = (uint32_t)len_bytes;

out:
    explicit_bzero(chunk, sizeof(chunk));
    (void)close(fd);
    return rc;
}

int ms_tls_bundle_create(const struct ms_tls_settings *settings, int *out_fd, struct ms_err *err)
{
    const int fd = memfd_create("metastore-tls", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    struct header header = {.settings = *settings};
    off_t offset = sizeof(header);
    int rc;

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create shared memory for the TLS files");
    }
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        if (settings->paths[file][0] != '\0') {
            MS_TRY_GOTO(fail, copy_file(&header, (enum ms_tls_file)file, fd, offset, err));
            offset += header.file_bytes[file];
        }
    }
    if (!ms_file_write_at(fd, &header, sizeof(header), 0) || fcntl(fd, F_ADD_SEALS, SEALS) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot copy the TLS files into memory");
        goto fail;
    }
    *out_fd = fd;
    return MS_OK;

fail:
    (void)close(fd);
    return rc;
}

int ms_tls_bundle_map(int fd, struct ms_tls_bundle *out, struct ms_err *err)
{
    struct ms_tls_bundle bundle = {0};
    size_t offset = sizeof(struct header);
    const struct header *header;
    struct stat info;

    if (fstat(fd, &info) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot get the size of the TLS bundle");
    }
    if ((size_t)info.st_size < sizeof(*header)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the TLS bundle is shorter than its header");
    }
    bundle.mapping_bytes = (size_t)info.st_size;
    bundle.mapping = mmap(NULL, bundle.mapping_bytes, PROT_READ, MAP_PRIVATE, fd, 0);
    if (bundle.mapping == MAP_FAILED) {
        return ms_err_set(err, MS_EIO, errno, "cannot map the TLS bundle");
    }
    header = bundle.mapping;
    bundle.settings = &header->settings;
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        if (header->file_bytes[file] > bundle.mapping_bytes - offset) {
            ms_tls_bundle_unmap(&bundle);
            return ms_err_set(err, MS_ECORRUPT, 0, "the TLS bundle is truncated");
        }
        bundle.files[file] =
            (struct ms_tls_content){.data = (const uint8_t *)bundle.mapping + offset,
                                    .len_bytes = header->file_bytes[file]};
        offset += header->file_bytes[file];
    }
    *out = bundle;
    return MS_OK;
}

int ms_tls_bundle_cluster_keys(const struct ms_tls_bundle *bundle, struct ms_cluster_keys *out,
                               struct ms_err *err)
{
    const struct ms_tls_content content = bundle->files[MS_TLS_CLUSTER_KEY];

    if (content.len_bytes == 0) {
        out->count = 0;
        return MS_OK;
    }
    return ms_cluster_key_parse(content.data, content.len_bytes,
                                bundle->settings->paths[MS_TLS_CLUSTER_KEY], out, err);
}

void ms_tls_bundle_unmap(struct ms_tls_bundle *bundle)
{
    (void)munmap(bundle->mapping, bundle->mapping_bytes);
}

uint64_t ms_tls_files_fingerprint(const struct ms_tls_settings *settings)
{
    uint64_t hash = 0;

    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        struct stat info;

        if (settings->paths[file][0] != '\0' && stat(settings->paths[file], &info) == 0) {
            const uint64_t fields[] = {
                info.st_dev,          info.st_ino,         info.st_size,        info.st_mtim.tv_sec,
                info.st_mtim.tv_nsec, info.st_ctim.tv_sec, info.st_ctim.tv_nsec};

            hash = XXH3_64bits_withSeed(fields, sizeof(fields), hash);
        }
    }
    return hash;
}
