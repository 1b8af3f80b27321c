/*
 * Test fixture: the link to one apid, for testing the modules that send it responses.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_API_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_API_FIXTURE_H

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "raftd/api/client.h"

struct responses_fixture {
    struct api_clients clients;
    struct ms_link api; /* The apid's end of the link. */
    struct api_client_ref ref;
};

/*
 * Creates an IPC link between raftd and one apid, and attaches raftd's end to the slot that raftd
 * keeps for that apid.
 */
static inline void responses_init(struct responses_fixture *f, uint64_t ring_bytes)
{
    struct ms_link_info info = {.kind = MS_LINK_API_RAFT,
                                .peer_role = MS_ROLE_APID,
                                .peer_instance = 3,
                                .generation = 8,
                                .peer_incarnation_id = 77};
    struct ms_link link;
    int left[MS_LINK_FD_COUNT];
    int right[MS_LINK_FD_COUNT];

    api_clients_init(&f->clients);
    f->ref = (struct api_client_ref){.instance = 3, .generation = 8};
    cr_assert_eq(ms_link_create(&info, ring_bytes, left, right, NULL), MS_OK);
    cr_assert_eq(ms_link_attach(&link, &info, MS_ROLE_RAFTD, right, NULL), MS_OK);
    info.peer_role = MS_ROLE_RAFTD;
    cr_assert_eq(ms_link_attach(&f->api, &info, MS_ROLE_APID, left, NULL), MS_OK);
    cr_assert_eq(api_client_attach_link(&f->clients.slots[3], &link), MS_OK);
}

/* Closes both ends of the link. */
static inline void responses_fini(struct responses_fixture *f)
{
    api_clients_fini(&f->clients);
    ms_link_fini(&f->api);
}

/* Sends the queued responses and receives the next one. Returns false if there is none. */
static inline bool responses_next(struct responses_fixture *f, struct ms_ipc_message *out)
{
    cr_assert_eq(api_client_pump(&f->clients.slots[3]), MS_OK);
    if (ms_link_receive(&f->api, out) != MS_OK) {
        return false;
    }
    ms_link_release(&f->api);
    return true;
}

/* Allocates memory with malloc(). Fails instead if ctx points to a bool that is true. */
static inline void *fixture_alloc(void *ctx, size_t len_bytes)
{
    bool *fail = ctx;

    return fail != NULL && *fail ? NULL : malloc(len_bytes);
}

/* Frees memory from fixture_alloc. */
static inline void fixture_free(void *ctx, void *memory)
{
    (void)ctx;
    free(memory);
}

#endif
