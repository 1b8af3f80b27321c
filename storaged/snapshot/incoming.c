/*
 * Tracks the active snapshot transfer and the lifetime of its receiver thread.
 */
#include "storaged/snapshot/incoming.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/eventfd.h"

/*
 * State for receiving snapshots. A transfer becomes active when SNAP_RECEIVE arrives. It ends when
 * the final SNAP_PROGRESS is sent, or when it is canceled.
 *
 * After a transfer is canceled, its receiver thread can take some time to exit. The next transfer
 * waits for that thread, so that two threads never write to the same file.
 *
 * A checkpoint that is received in place has no partial file. Its thread therefore outlives a
 * canceled transfer, and continues if the next one brings the same checkpoint.
 */
struct snapshot_incoming {
    struct snapshot_receiver_options options;
    int event_fd;
    struct snapshot_receiver *receiver; /* NULL if no receiver thread is running. */
    /* True if the receiver thread was canceled and has not exited yet. */
    bool canceling;
    bool is_resumable; /* True if the receiver thread is to outlive its transfer. */
    bool active;
    struct ms_snap_receive transfer;
    bool begun;
    uint64_t next_offset; /* Offset in the snapshot that the next SNAP_WRITE message must have. */
    bool due;
    /*
     * The latest SNAP_PROGRESS message, which either is waiting to be sent or has already been
     * sent.
     */
    struct ms_snap_progress progress;
    bool is_held; /* see snapshot_incoming_hold() */
};

int snapshot_incoming_create(const struct snapshot_receiver_options *options,
                             struct snapshot_incoming **out, struct ms_err *err)
{
    struct snapshot_incoming *in = calloc(1, sizeof(*in));

    if (in == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the state for receiving snapshots");
    }
    in->options = *options;
    in->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (in->event_fd < 0) {
        int rc = ms_err_set(err, MS_EIO, errno, "cannot create an eventfd for receiving snapshots");

        free(in);
        return rc;
    }
    *out = in;
    return MS_OK;
}

void snapshot_incoming_destroy(struct snapshot_incoming *in)
{
    if (in != NULL) {
        snapshot_receiver_destroy(in->receiver);
        (void)close(in->event_fd);
        free(in);
    }
}

int snapshot_incoming_fd(const struct snapshot_incoming *in)
{
    return in->event_fd;
}

/* ---- receiver thread ---- */

/* Records the final status of the transfer and schedules the last SNAP_PROGRESS. */
static void finish(struct snapshot_incoming *in, int status, const struct ms_err *err)
{
    in->progress.status = status;
    in->progress.complete = status == MS_OK;
    in->due = true;
    if (status != MS_OK) {
        ms_log_err(MS_LOG_WARN, "failed to receive a snapshot", err);
    } else {
        ms_log(MS_LOG_INFO, "snapshot received", MS_F_U64("index", in->transfer.index),
               MS_F_U64("term", in->transfer.term), MS_F_U64("bytes", in->transfer.size_bytes));
    }
}

static void start(struct snapshot_incoming *in)
{
    const struct snapshot_file file = {.index = in->transfer.index,
                                       .term = in->transfer.term,
                                       .size_bytes = in->transfer.size_bytes};
    struct ms_err err = {.status = MS_OK};
    int rc = snapshot_receiver_start(&in->options, &file, in->event_fd, &in->receiver, &err);

    if (rc != MS_OK) {
        finish(in, rc, &err);
    }
}

static void cancel_receiver(struct snapshot_incoming *in)
{
    if (in->receiver != NULL) {
        snapshot_receiver_cancel(in->receiver);
        in->canceling = true;
        in->is_resumable = false;
    }
}

int snapshot_incoming_collect(struct snapshot_incoming *in, struct ms_err *err)
{
    struct snapshot_receiver_progress state;
    const bool is_wanted = in->active && !in->canceling;
    bool has_news;

    (void)ms_eventfd_reset(in->event_fd);
    if (in->receiver == NULL) {
        return MS_OK;
    }
    snapshot_receiver_get_progress(in->receiver, &state);
    in->is_resumable = state.is_in_place && !state.ended && !in->canceling;
    /* A resumed transfer begins when the thread has consumed the data of the previous one. */
    has_news = in->begun ? state.offset != in->progress.offset : state.offset >= in->next_offset;
    if (is_wanted && state.begun && has_news) {
        if (!in->begun) {
            in->next_offset = state.offset;
        }
        in->begun = true;
        in->progress.offset = state.offset;
        in->due = true;
    }
    if (!state.ended) {
        return MS_OK;
    }
    snapshot_receiver_destroy(in->receiver);
    in->receiver = NULL;
    if (is_wanted) {
        finish(in, state.status, &state.err);
        return state.status == MS_EVERSION ? ms_err_set(err, MS_EVERSION, 0, "%s", state.err.text)
                                           : MS_OK;
    }
    in->canceling = false;
    if (in->active) {
        start(in);
    }
    return MS_OK;
}

/* ---- messages from raftd ---- */

void snapshot_incoming_receive(struct snapshot_incoming *in, const struct ms_snap_receive *message)
{
    if (in->is_resumable && message->index == in->transfer.index &&
        message->term == in->transfer.term && message->size_bytes == in->transfer.size_bytes) {
        ms_eventfd_signal(in->event_fd); /* The thread may have nothing more to report. */
    } else {
        cancel_receiver(in);
        in->next_offset = 0;
    }
    in->active = true;
    in->transfer = *message;
    in->begun = false;
    in->due = false;
    in->progress = (struct ms_snap_progress){.transfer = message->transfer};
    if (in->receiver == NULL) {
        start(in);
    }
}

void snapshot_incoming_write(struct snapshot_incoming *in, const struct ms_snap_write *message,
                             const uint8_t *data, size_t len_bytes)
{
    struct ms_err err = {.status = MS_OK};
    int rc = MS_OK;

    if (!in->active || message->transfer != in->transfer.transfer || in->progress.status != MS_OK ||
        in->progress.complete != 0) {
        /*
         * Ignore the data, because the snapshot transfer has ended. raftd did not know that yet
         * when it sent the data.
         */
        return;
    }
    if (!in->begun || in->receiver == NULL || message->offset != in->next_offset ||
        len_bytes > in->transfer.size_bytes - in->next_offset) {
        rc = MS_EINVAL;
    } else if (snapshot_receiver_put(in->receiver, data, len_bytes) != MS_OK) {
        rc = MS_EINVAL;
    } else {
        in->next_offset += len_bytes;
    }
    if (rc != MS_OK) {
        (void)ms_err_set(&err, rc, 0,
                         "unexpected write of %zu bytes at offset %" PRIu64 " into a snapshot "
                         "of %" PRIu64 " bytes; %" PRIu64 " bytes received so far",
                         len_bytes, message->offset, in->transfer.size_bytes, in->next_offset);
        cancel_receiver(in);
        finish(in, rc, &err);
    }
}

void snapshot_incoming_abandon(struct snapshot_incoming *in, const struct ms_snap_abandon *message)
{
    if (in->active && message->transfer == in->transfer.transfer) {
        snapshot_incoming_reset(in);
    }
}

void snapshot_incoming_reset(struct snapshot_incoming *in)
{
    if (!in->is_resumable) {
        cancel_receiver(in);
    }
    in->active = false;
    in->due = false;
}

/* ---- messages to raftd ---- */

void snapshot_incoming_hold(struct snapshot_incoming *in, bool is_held)
{
    in->is_held = is_held;
}

static bool is_withheld(const struct snapshot_incoming *in)
{
    return in->is_held && in->progress.complete != 0;
}

bool snapshot_incoming_is_due(const struct snapshot_incoming *in)
{
    return in->due && !is_withheld(in);
}

int snapshot_incoming_send_progress(struct snapshot_incoming *in, struct ms_link *link)
{
    if (is_withheld(in)) {
        return MS_OK;
    }
    if (in->due) {
        MS_TRY(ms_link_send(link, MS_IPC_SNAP_PROGRESS, &in->progress));
        in->due = false;
    }
    /* End the transfer if the status that was sent is final, that is, an error or completion. */
    if (in->progress.status != MS_OK || in->progress.complete != 0) {
        in->active = false;
    }
    return MS_OK;
}

bool snapshot_incoming_completed(const struct snapshot_incoming *in, struct snapshot_file *out)
{
    *out = (struct snapshot_file){.index = in->transfer.index,
                                  .term = in->transfer.term,
                                  .size_bytes = in->transfer.size_bytes};
    return in->progress.complete != 0;
}
