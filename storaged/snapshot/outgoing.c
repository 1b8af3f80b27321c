/*
 * Tracks the snapshots that raftd is sending to followers. Each transfer is one session in a table.
 */
#include "storaged/snapshot/outgoing.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "storaged/disk/trash.h"
#include "storaged/snapshot/reverify.h"

/* Number of bytes that the kernel is advised to read ahead. */
#define READ_AHEAD_BYTES (1 << 20)

enum session_state {
    SESSION_FREE = 0,
    SESSION_WAITING, /* The transfer is waiting for a snapshot to be created. */
    SESSION_WAITING_FOR_CHECKPOINT,
    /*
     * The transfer was rejected. Its session is freed after SNAP_OPENED has reported the error to
     * raftd.
     */
    SESSION_REJECTED,
    SESSION_OPEN,
};

struct session {
    enum session_state state;
    uint64_t id;
    raft_index min_index;
    int status; /* Error status to report if the transfer was rejected. */
    /* True if the snapshot file is open, but SNAP_OPENED has not been sent to raftd yet. */
    bool due;
    bool corrupt; /* True if the snapshot that this transfer is reading was found to be corrupt. */
    int fd;       /* This field and the following ones are valid only in SESSION_OPEN. */
    struct snapshot_file file;
    struct checkpoint_stream *checkpoint; /* If not NULL, it is read instead of `fd`. */
    size_t conf_bytes;
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
};

struct snapshot_outgoing {
    struct snapshot_files *files; /* borrowed */
    struct snapshot_reverify *reverify;
    struct snapshot_file scrubbed; /* See snapshot_outgoing_scrub(). Its index is 0 if none. */
    /*
     * True if a corrupt snapshot was found and a new snapshot should be created. See
     * snapshot_outgoing_needs_replacement().
     */
    bool needs_replacement;
    /* True while snapshots must not be sent to followers. See snapshot_outgoing_forbid(). */
    bool is_forbidden;
    size_t sessions_used; /* The later sessions have never been used, and need no scan. */
    struct session sessions[SNAPSHOT_OUTGOING_SESSIONS_MAX];
    /* Scratch space for a snapshot header, which is too large for the stack. */
    struct engine_snapshot_info info;
};

static void destroy_checkpoint(void *checkpoint)
{
    checkpoint_stream_destroy(checkpoint);
}

/* A checkpoint may hold the last links to many files. Accepts NULL. */
static void discard_checkpoint(struct checkpoint_stream *checkpoint)
{
    if (checkpoint != NULL && !trash_start(destroy_checkpoint, checkpoint)) {
        checkpoint_stream_destroy(checkpoint);
    }
}

int snapshot_outgoing_create(struct snapshot_files *files, struct snapshot_outgoing **out,
                             struct ms_err *err)
{
    struct snapshot_outgoing *outgoing = calloc(1, sizeof(*outgoing));
    int rc;

    if (outgoing == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the state for sending snapshots");
    }
    MS_TRY_GOTO(fail, snapshot_reverify_create(&outgoing->reverify, err));
    outgoing->files = files;
    *out = outgoing;
    return MS_OK;
fail:
    snapshot_outgoing_destroy(outgoing);
    return rc;
}

static void free_session(struct session *session)
{
    if (session->state == SESSION_OPEN) {
        trash_close_reader(session->fd);
        discard_checkpoint(session->checkpoint);
    }
    session->state = SESSION_FREE;
}

void snapshot_outgoing_reset(struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        free_session(&out->sessions[i]);
    }
}

void snapshot_outgoing_destroy(struct snapshot_outgoing *out)
{
    if (out != NULL) {
        snapshot_outgoing_reset(out);
        snapshot_reverify_destroy(out->reverify);
        free(out);
    }
}

int snapshot_outgoing_fd(const struct snapshot_outgoing *out)
{
    return snapshot_reverify_fd(out->reverify);
}

static struct session *find(struct snapshot_outgoing *out, uint64_t id)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (out->sessions[i].state != SESSION_FREE && out->sessions[i].id == id) {
            return &out->sessions[i];
        }
    }
    return NULL;
}

static struct session *find_free(struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (out->sessions[i].state == SESSION_FREE) {
            out->sessions_used += i == out->sessions_used;
            return &out->sessions[i];
        }
    }
    return NULL;
}

/* ---- corrupt snapshots ---- */

/*
 * Quarantines a corrupt snapshot by renaming it to NAME.corrupt. Marks all transfers that are
 * reading that snapshot as failed.
 */
static void quarantine_snapshot(struct snapshot_outgoing *out, const struct snapshot_file *file,
                                const struct ms_err *why)
{
    struct ms_err err = {.status = MS_OK};

    ms_log_err(MS_LOG_ERROR, "snapshot is corrupt; creating a new one", why);
    if (snapshot_files_quarantine(out->files, file, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "failed to quarantine a corrupt snapshot", &err);
    }
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        struct session *session = &out->sessions[i];

        if (session->state == SESSION_OPEN && session->file.index == file->index &&
            session->file.term == file->term) {
            session->corrupt = true;
        }
    }
    out->needs_replacement = true;
}

/* Verifies a transfer's snapshot. A checkpoint is quicker to replace, so its transfers fail. */
static void suspect(struct snapshot_outgoing *out, struct session *session)
{
    if (session->checkpoint != NULL) {
        session->corrupt = true;
    } else {
        snapshot_reverify_start(out->reverify, &session->file, session->fd);
    }
}

void snapshot_outgoing_reverify(struct snapshot_outgoing *out,
                                const struct ms_snap_reverify *message)
{
    struct session *session = find(out, message->session);

    if (session != NULL && session->state == SESSION_OPEN && !session->corrupt) {
        suspect(out, session);
    }
}

void snapshot_outgoing_collect(struct snapshot_outgoing *out)
{
    struct snapshot_file corrupt;
    struct ms_err why;

    if (snapshot_reverify_found_corrupt(out->reverify, &corrupt, &why)) {
        quarantine_snapshot(out, &corrupt, &why);
    }
    /* A backup may be requested much later, so it must not rely on the result of a scrub. */
    (void)snapshot_reverify_take_valid(out->reverify, &out->scrubbed);
    out->scrubbed = (struct snapshot_file){0};
}

void snapshot_outgoing_scrub(struct snapshot_outgoing *out)
{
    if (snapshot_files_get(out->files, 0, &out->scrubbed) == MS_OK) {
        (void)snapshot_outgoing_ensure_verified(out, &out->scrubbed);
    }
}

bool snapshot_outgoing_ensure_verified(struct snapshot_outgoing *out,
                                       const struct snapshot_file *file)
{
    struct ms_err err = {.status = MS_OK};
    int fd = -1;

    if (snapshot_reverify_take_valid(out->reverify, file)) {
        return true;
    }
    if (snapshot_reverify_is_busy(out->reverify)) {
        return false;
    }
    if (snapshot_files_read(out->files, file, &fd, &err) != MS_OK) {
        /*
         * The file cannot be opened, so there is no verification to wait for. Let the caller
         * continue. It will fail to open the file too, and report the error.
         */
        return true;
    }
    snapshot_reverify_start(out->reverify, file, fd);
    (void)close(fd);
    return false;
}

bool snapshot_outgoing_needs_replacement(struct snapshot_outgoing *out)
{
    const bool needs_replacement = out->needs_replacement;

    out->needs_replacement = false;
    return needs_replacement;
}

/* ---- opening ------------------------------------------------------------------------------- */

static void reject(struct session *session, int status)
{
    session->state = SESSION_REJECTED;
    session->status = status;
}

/* Makes a transfer read from `fd`, and takes ownership of that descriptor. */
static void take_file(struct session *session, int fd, const struct snapshot_file *file,
                      const struct engine_snapshot_info *info)
{
    session->state = SESSION_OPEN;
    session->fd = fd;
    session->file = *file;
    session->checkpoint = NULL;
    session->conf_bytes = info->conf_bytes;
    memcpy(session->conf, info->conf, info->conf_bytes);
    session->due = true;
    session->corrupt = false;
}

/*
 * Opens the newest snapshot for a waiting transfer, if the snapshot has at least the index that the
 * transfer requires. Otherwise the transfer keeps waiting.
 */
static void try_open(struct snapshot_outgoing *out, struct session *session)
{
    struct ms_err err = {.status = MS_OK};
    struct snapshot_file newest;
    int fd = -1;
    int rc;

    if (out->is_forbidden) {
        reject(session, MS_ENOENT);
        return;
    }
    if (snapshot_files_get(out->files, 0, &newest) != MS_OK || newest.index < session->min_index) {
        return;
    }
    rc = snapshot_files_read_with_info(out->files, &newest, &out->info, &fd, &err);
    if (rc == MS_ECORRUPT || rc == MS_ENOENT) {
        /* The transfer keeps waiting until a new snapshot replaces the corrupt snapshot. */
        quarantine_snapshot(out, &newest, &err);
        return;
    }
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot open a snapshot for a follower", &err);
        reject(session, MS_EIO);
        /* If the file stays unreadable, its verification fails, and it is replaced. */
        snapshot_outgoing_scrub(out);
        return;
    }
    take_file(session, fd, &newest, &out->info);
}

int snapshot_outgoing_open(struct snapshot_outgoing *out, const struct ms_snap_open *message,
                           struct ms_link *link)
{
    struct session *session;

    if (find(out, message->session) != NULL) {
        return MS_EPROTO;
    }
    session = find_free(out);
    if (session == NULL) {
        const struct ms_snap_opened full = {.session = message->session, .status = MS_EFULL};

        return ms_link_send(link, MS_IPC_SNAP_OPENED, &full);
    }
    session->state = SESSION_WAITING;
    session->id = message->session;
    session->min_index = message->min_index;
    if (message->allows_checkpoint != 0 && !out->is_forbidden) {
        session->state = SESSION_WAITING_FOR_CHECKPOINT;
    } else {
        try_open(out, session);
    }
    return MS_OK;
}

void snapshot_outgoing_close(struct snapshot_outgoing *out, const struct ms_snap_close *message)
{
    struct session *session = find(out, message->session);

    if (session != NULL) {
        free_session(session);
    }
}

bool snapshot_outgoing_needs_snapshot(const struct snapshot_outgoing *out, raft_index *min_index)
{
    bool any_waiting = false;

    *min_index = 0;
    for (size_t i = 0; i < out->sessions_used; i++) {
        const struct session *session = &out->sessions[i];

        if (session->state == SESSION_WAITING) {
            any_waiting = true;
            *min_index = session->min_index > *min_index ? session->min_index : *min_index;
        }
    }
    return any_waiting;
}

void snapshot_outgoing_on_created(struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (out->sessions[i].state == SESSION_WAITING) {
            try_open(out, &out->sessions[i]);
        }
    }
}

bool snapshot_outgoing_needs_checkpoint(const struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < out->sessions_used; i++) {
        if (out->sessions[i].state == SESSION_WAITING_FOR_CHECKPOINT) {
            return true;
        }
    }
    return false;
}

void snapshot_outgoing_take_checkpoint(struct snapshot_outgoing *out,
                                       struct checkpoint_stream *checkpoint,
                                       const struct snapshot_file *file,
                                       const struct engine_snapshot_info *info)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        struct session *session = &out->sessions[i];

        if (session->state == SESSION_WAITING_FOR_CHECKPOINT && file->index >= session->min_index) {
            take_file(session, -1, file, info);
            session->checkpoint = checkpoint;
            return;
        }
    }
    discard_checkpoint(checkpoint);
}

void snapshot_outgoing_forgo_checkpoint(struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (out->sessions[i].state == SESSION_WAITING_FOR_CHECKPOINT) {
            out->sessions[i].state = SESSION_WAITING;
            try_open(out, &out->sessions[i]);
        }
    }
}

void snapshot_outgoing_reject_waiting(struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (out->sessions[i].state == SESSION_WAITING) {
            reject(&out->sessions[i], MS_ENOENT);
        }
    }
}

void snapshot_outgoing_forbid(struct snapshot_outgoing *out, bool is_forbidden)
{
    if (is_forbidden && !out->is_forbidden) {
        snapshot_outgoing_reject_waiting(out);
        for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
            if (out->sessions[i].state == SESSION_WAITING_FOR_CHECKPOINT) {
                reject(&out->sessions[i], MS_ENOENT);
            }
            out->sessions[i].corrupt = true;
        }
    }
    out->is_forbidden = is_forbidden;
}

/*
 * Returns true if log compaction must keep the entries after this transfer's snapshot, which the
 * follower will need. They are kept only while the transfer is open, the snapshot is intact and the
 * entries are within the size limit.
 */
static bool retains_log(const struct session *session, struct log_store *store)
{
    uint64_t bytes_max = session->file.size_bytes * SNAPSHOT_OUTGOING_LOG_FACTOR;

    if (bytes_max < SNAPSHOT_OUTGOING_LOG_BYTES_MIN) {
        bytes_max = SNAPSHOT_OUTGOING_LOG_BYTES_MIN;
    }
    return session->state == SESSION_OPEN && !session->corrupt &&
           log_store_disk_bytes(store, session->file.index) <= bytes_max;
}

raft_index snapshot_outgoing_lowest_index(const struct snapshot_outgoing *out,
                                          struct log_store *store)
{
    raft_index lowest = 0;

    for (size_t i = 0; i < out->sessions_used; i++) {
        const struct session *session = &out->sessions[i];

        if (retains_log(session, store) && (lowest == 0 || session->file.index < lowest)) {
            lowest = session->file.index;
        }
    }
    return lowest;
}

/* ---- responses ---- */

static bool session_is_due(const struct session *session)
{
    return session->state == SESSION_REJECTED || (session->state == SESSION_OPEN && session->due);
}

bool snapshot_outgoing_is_due(const struct snapshot_outgoing *out)
{
    for (size_t i = 0; i < out->sessions_used; i++) {
        if (session_is_due(&out->sessions[i])) {
            return true;
        }
    }
    return false;
}

static int send_opened(struct session *session, struct ms_link *link)
{
    bool is_open = session->state == SESSION_OPEN;
    size_t conf_bytes = is_open ? session->conf_bytes : 0;
    struct ms_snap_opened opened = {.session = session->id, .status = session->status};

    if (is_open) {
        opened.status = MS_OK;
        opened.index = session->file.index;
        opened.term = session->file.term;
        opened.size_bytes = session->file.size_bytes;
    }
    MS_TRY(ms_link_send_payload(link, MS_IPC_SNAP_OPENED, &opened, session->conf, conf_bytes));
    if (is_open) {
        session->due = false;
    } else {
        free_session(session);
    }
    return MS_OK;
}

int snapshot_outgoing_send_opened(struct snapshot_outgoing *out, struct ms_link *link)
{
    for (size_t i = 0; i < SNAPSHOT_OUTGOING_SESSIONS_MAX; i++) {
        if (session_is_due(&out->sessions[i])) {
            MS_TRY(send_opened(&out->sessions[i], link));
        }
    }
    return MS_OK;
}

int snapshot_outgoing_read(struct snapshot_outgoing *out, const struct ms_snap_read *message,
                           struct ms_link *link)
{
    struct session *session = find(out, message->session);
    struct ms_snap_data data = {.session = message->session, .offset = message->offset};
    size_t len_bytes = 0;
    void *body;
    void *payload;

    if (session == NULL || session->state != SESSION_OPEN) {
        data.status = MS_ENOENT;
    } else if (session->corrupt) {
        data.status = MS_ECORRUPT;
    } else if (message->offset > session->file.size_bytes || message->len_bytes == 0 ||
               message->len_bytes > MS_SNAP_CHUNK_BYTES ||
               message->len_bytes > ms_link_payload_max(link, MS_IPC_SNAP_DATA)) {
        data.status = MS_ERANGE;
    } else {
        uint64_t rest = session->file.size_bytes - message->offset;

        len_bytes = message->len_bytes < rest ? message->len_bytes : rest;
    }
    MS_TRY(ms_link_begin(link, MS_IPC_SNAP_DATA, len_bytes, &body, &payload));
    if (len_bytes > 0) {
        const ssize_t got =
            session->checkpoint != NULL
                ? checkpoint_stream_read(session->checkpoint, payload, len_bytes, message->offset)
                : ms_file_read_at(session->fd, payload, len_bytes, (off_t)message->offset);

        if (got != (ssize_t)len_bytes) {
            data.status = MS_EIO;
            suspect(out, session);
            MS_TRY(ms_link_begin(link, MS_IPC_SNAP_DATA, 0, &body, &payload));
        } else if (session->fd >= 0) {
            (void)posix_fadvise(session->fd, (off_t)(message->offset + len_bytes), READ_AHEAD_BYTES,
                                /* posix_fadvise() is only a hint, so its errors are ignored. */
                                POSIX_FADV_WILLNEED);
        }
    }
    memcpy(body, &data, sizeof(data));
    ms_link_commit(link);
    return MS_OK;
}
