/*
 * Test fixture: an encoded configuration for snapshots, with voter 1 and learner 2.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_CONF_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_CONF_FIXTURE_H

#include "common/node/conf_state.h"

/*
 * Encodes the configuration into dst, which must hold MS_CONF_STATE_BYTES_MAX bytes. Returns the
 * encoded length.
 */
static inline size_t fixture_encode_conf(uint8_t *dst)
{
    const struct ms_conf_state conf = {
        .cluster_id = 7,
        .member_count = 2,
        .members = {
            {.id = 1, .data_id = 11, .flags = MS_CONF_VOTER, .peer_url = "http://127.0.0.1:9021"},
            {.id = 2, .flags = MS_CONF_LEARNER, .peer_url = "http://127.0.0.1:9022"}}};

    ms_conf_state_encode(&conf, dst);
    return ms_conf_state_encoded_bytes(&conf);
}

#endif
