/*
 * Tests requests and responses of the offline helper protocol, including malformed ones.
 */
#include "common/ipc/offline.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

static struct ms_offline_request sent;
static struct ms_offline_request got;
static struct ms_offline_response response;
static int pair[2];
static int file_fd;
static struct ms_err err;

static void set_up(void)
{
    cr_assert_eq(ms_offline_pair(pair, &err), MS_OK);
    file_fd = memfd_create("file", MFD_CLOEXEC);
    cr_assert_geq(file_fd, 0);
}

static void clean_up(void)
{
    (void)close(pair[0]);
    (void)close(pair[1]);
    (void)close(file_fd);
}

TestSuite(offline, .init = set_up, .fini = clean_up);

Test(offline, request_carries_its_descriptor)
{
    int fd = -1;

    sent.work = MS_OFFLINE_RESTORE;
    sent.digest = 7;
    (void)strcpy(sent.file, "/b");
    memset(sent.token, 'x', sizeof(sent.token)); /* not NUL-terminated */
    memset(sent.conf.members[0].client_urls, 'x', MS_CLIENT_URLS_BYTES);
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, file_fd, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_OK, "%s", err.text);
    cr_assert_geq(fd, 0);
    cr_assert_eq(got.digest, 7);
    cr_assert_str_eq(got.file, "/b");
    cr_assert_eq(strlen(got.token), sizeof(got.token) - 1);
    cr_assert_eq(strnlen(got.conf.members[0].client_urls, MS_CLIENT_URLS_BYTES),
                 MS_CLIENT_URLS_BYTES - 1);
    (void)close(fd);
    sent.work = MS_OFFLINE_CHECK_NODE;
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, -1, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_OK, "%s", err.text);
    cr_assert_eq(fd, -1);
}

Test(offline, invalid_request_is_rejected)
{
    static const uint32_t works[] = {0, MS_OFFLINE_ASK_PREDECESSOR + 1, UINT32_MAX};
    int fd = -1;

    for (size_t i = 0; i < sizeof(works) / sizeof(works[0]); i++) {
        sent.work = works[i];
        cr_assert_eq(ms_offline_send_request(pair[0], &sent, file_fd, &err), MS_OK);
        cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_EPROTO);
        cr_assert_eq(fd, -1);
    }
    sent.work = MS_OFFLINE_RESTORE;
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, -1, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_EPROTO,
                 "RESTORE requires a descriptor");
    sent.work = MS_OFFLINE_CHECK_NODE;
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, file_fd, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_EPROTO,
                 "CHECK_NODE must not have a descriptor");
    sent.conf.member_count = MS_STATUS_MEMBERS_MAX + 1;
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, -1, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_EPROTO);
    cr_assert_eq(send(pair[0], "order", 5, 0), 5);
    cr_assert_eq(ms_offline_receive_request(pair[1], &got, &fd, &err), MS_EPROTO);
}

Test(offline, responses_arrive_in_order_until_the_socket_closes)
{
    struct ms_offline_response outgoing = {.kind = MS_OFFLINE_FINDING, .state = MS_OFFLINE_CORRUPT};

    memset(outgoing.text, 'x', sizeof(outgoing.text));
    cr_assert_eq(ms_offline_send_response(pair[1], &outgoing, &err), MS_OK);
    outgoing.kind = MS_OFFLINE_DONE;
    outgoing.state = 3;
    cr_assert_eq(ms_offline_send_response(pair[1], &outgoing, &err), MS_OK);
    outgoing.kind = 9;
    outgoing.state = 0;
    cr_assert_eq(ms_offline_send_response(pair[1], &outgoing, &err), MS_OK);
    cr_assert_eq(ms_offline_receive_response(pair[0], &response, &err), MS_OK);
    cr_assert_eq(response.kind, MS_OFFLINE_FINDING);
    cr_assert_eq(strlen(response.text), sizeof(response.text) - 1);
    cr_assert_eq(ms_offline_receive_response(pair[0], &response, &err), MS_EPROTO,
                 "an invalid state must be rejected");
    cr_assert_eq(ms_offline_receive_response(pair[0], &response, &err), MS_EPROTO,
                 "an invalid kind must be rejected");
    (void)close(pair[1]);
    pair[1] = -1;
    cr_assert_eq(ms_offline_receive_response(pair[0], &response, &err), MS_EPEER);
    cr_assert_eq(ms_offline_send_request(pair[0], &sent, -1, &err), MS_EPEER);
}
