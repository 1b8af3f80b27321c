/*
 * Creates links, attaches to link ends and closes them. link.c implements sending and receiving.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/ipc/link.h"

/*
 * For each link kind, the name under which its ring buffers appear in /proc, and the process roles
 * at its two ends.
 */
static const struct {
    const char *ring_name;
    enum ms_role left;
    enum ms_role right;
} kinds[MS_LINK_KIND_COUNT] = {
    [MS_LINK_API_RAFT] = {"metastore-api-raft", MS_ROLE_APID, MS_ROLE_RAFTD},
    [MS_LINK_API_STORE] = {"metastore-api-store", MS_ROLE_APID, MS_ROLE_STORAGED},
    [MS_LINK_RAFT_LOG] = {"metastore-raft-log", MS_ROLE_RAFTD, MS_ROLE_STORAGED},
    [MS_LINK_RAFT_APPLY] = {"metastore-raft-apply", MS_ROLE_RAFTD, MS_ROLE_STORAGED},
};

static bool kind_is_known(uint32_t kind)
{
    return kind < MS_LINK_KIND_COUNT && kinds[kind].ring_name != NULL;
}

static void close_all(int *fds, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (fds[i] >= 0) {
            (void)close(fds[i]);
            fds[i] = -1;
        }
    }
}

static int create_doorbell(int *out_fd, struct ms_err *err)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create an eventfd for a link");
    }
    *out_fd = fd;
    return MS_OK;
}

static int duplicate(int fd, int *out_fd, struct ms_err *err)
{
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);

    if (copy < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot duplicate a link descriptor");
    }
    *out_fd = copy;
    return MS_OK;
}

int ms_link_create(const struct ms_link_info *info, uint64_t capacity_bytes,
                   int left_fds[MS_LINK_FD_COUNT], int right_fds[MS_LINK_FD_COUNT],
                   struct ms_err *err)
{
    /*
     * Maps an index in left_fds to the index of the same file in right_fds. For example, the
     * incoming ring of one end of the link is the outgoing ring of the other end.
     */
    static const enum ms_link_fd opposite[MS_LINK_FD_COUNT] = {
        [MS_LINK_FD_IN] = MS_LINK_FD_OUT,
        [MS_LINK_FD_OUT] = MS_LINK_FD_IN,
        [MS_LINK_FD_DOORBELL] = MS_LINK_FD_PEER,
        [MS_LINK_FD_PEER] = MS_LINK_FD_DOORBELL,
    };
    const struct ms_ring_spec spec = {
        .capacity_bytes = capacity_bytes,
        .generation = info->generation,
    };
    int left[MS_LINK_FD_COUNT] = {-1, -1, -1, -1};
    int right[MS_LINK_FD_COUNT] = {-1, -1, -1, -1};
    const char *name;
    int rc;

    if (!kind_is_known(info->kind)) {
        return ms_err_set(err, MS_EINVAL, 0, "unknown link kind %" PRIu32, info->kind);
    }
    name = kinds[info->kind].ring_name;
    MS_TRY_GOTO(out, ms_ring_create(name, &spec, &left[MS_LINK_FD_IN], err));
    MS_TRY_GOTO(out, ms_ring_create(name, &spec, &left[MS_LINK_FD_OUT], err));
    MS_TRY_GOTO(out, create_doorbell(&left[MS_LINK_FD_DOORBELL], err));
    MS_TRY_GOTO(out, create_doorbell(&left[MS_LINK_FD_PEER], err));
    for (size_t i = 0; i < MS_LINK_FD_COUNT; i++) {
        MS_TRY_GOTO(out, duplicate(left[i], &right[opposite[i]], err));
    }
    memcpy(left_fds, left, sizeof(left));
    memcpy(right_fds, right, sizeof(right));
    return MS_OK;

out:
    close_all(right, MS_LINK_FD_COUNT);
    close_all(left, MS_LINK_FD_COUNT);
    return rc;
}

/*
 * Returns true if this kind of link can connect a process of self_role to a process of
 * info->peer_role.
 */
static bool roles_match(const struct ms_link_info *info, enum ms_role self_role)
{
    enum ms_role left;
    enum ms_role right;

    if (!kind_is_known(info->kind)) {
        return false;
    }
    left = kinds[info->kind].left;
    right = kinds[info->kind].right;
    return (self_role == left && info->peer_role == (uint32_t)right) ||
           (self_role == right && info->peer_role == (uint32_t)left);
}

int ms_link_attach(struct ms_link *link, const struct ms_link_info *info, enum ms_role self_role,
                   int fds[MS_LINK_FD_COUNT], struct ms_err *err)
{
    struct ms_link attached;
    int rc;

    ms_link_init_closed(&attached);
    attached.self_role = self_role;
    attached.info = *info;
    if (!roles_match(info, self_role)) {
        rc = ms_err_set(err, MS_EINVAL, 0,
                        "a link of kind %" PRIu32 " cannot connect %s to role %" PRIu32, info->kind,
                        ms_role_name(self_role), info->peer_role);
        goto out;
    }
    MS_TRY_GOTO(out, ms_ring_attach(fds[MS_LINK_FD_IN], MS_RING_CONSUMER, info->generation,
                                    &attached.in, err));
    MS_TRY_GOTO(out, ms_ring_attach(fds[MS_LINK_FD_OUT], MS_RING_PRODUCER, info->generation,
                                    &attached.out, err));
    attached.doorbell_fd = fds[MS_LINK_FD_DOORBELL];
    attached.peer_fd = fds[MS_LINK_FD_PEER];
    fds[MS_LINK_FD_DOORBELL] = -1;
    fds[MS_LINK_FD_PEER] = -1;
    *link = attached;

out:
    if (rc != MS_OK) {
        ms_link_fini(&attached);
    }
    /* the descriptors are no longer needed, because the memory mappings keep the rings alive */
    close_all(fds, MS_LINK_FD_COUNT);
    return rc;
}

void ms_link_fini(struct ms_link *link)
{
    ms_ring_detach(&link->in);
    ms_ring_detach(&link->out);
    for (size_t i = 0; i < MS_LINK_TYPES_MAX; i++) {
        ms_reassembly_fini(&link->transfers[i].incoming);
    }
    close_all(&link->doorbell_fd, 1);
    close_all(&link->peer_fd, 1);
}

void ms_link_init_closed(struct ms_link *link)
{
    *link = (struct ms_link){.doorbell_fd = -1, .peer_fd = -1};
}
