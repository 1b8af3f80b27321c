/*
 * Alarms, as in etcd. A client raises an alarm for a member, and the alarm stays active until a
 * client deactivates it. Alarms are part of the replicated state, so all members reject the same
 * commands.
 */
#ifndef METASTORE_COMMON_KV_ALARM_H
#define METASTORE_COMMON_KV_ALARM_H

#include <stdint.h>

#include "common/base/wire.h"

/* Alarm kinds and actions use the same numbers as etcd's API. */
enum ms_alarm_kind {
    MS_ALARM_ANY = 0, /* wildcard, valid only in queries */
    /*
     * while this alarm is active, puts, transactions that contain puts, and lease grants are
     * rejected
     */
    MS_ALARM_NO_SPACE = 1,
    /* while this alarm is active, all commands that modify keys are rejected */
    MS_ALARM_CORRUPT = 2,
};
#define MS_ALARM_KIND_MAX MS_ALARM_CORRUPT

enum ms_alarm_action {
    MS_ALARM_GET = 0,
    MS_ALARM_ACTIVATE = 1,
    MS_ALARM_DEACTIVATE = 2,
};
#define MS_ALARM_ACTION_MAX MS_ALARM_DEACTIVATE

struct ms_alarm {
    /*
     * id of the member that the alarm is for; as in etcd, the id need not belong to an actual
     * member
     */
    uint64_t member;
    uint64_t kind;
};

#define MS_ALARM_BYTES 16

/* What a member logs when it raises the NOSPACE alarm because of --quota-backend-bytes. */
#define MS_ALARM_QUOTA_MESSAGE                                                          \
    "database space exceeded: raising the NOSPACE alarm; compact the history or raise " \
    "--quota-backend-bytes, and then disarm the alarm; metastorectl du shows what fills the store"

/* Maximum number of active alarms. */
#define MS_ALARMS_MAX 64

/* The bit for an alarm kind in a bitmask of kinds. */
#define MS_ALARM_BIT(kind) (UINT32_C(1) << (kind))

/* The format of an alarm in records and results. */
static inline void ms_alarm_wire(struct ms_wire *wire, struct ms_alarm *alarm)
{
    MS_WIRE_U64(wire, &alarm->member);
    MS_WIRE_U64(wire, &alarm->kind);
}

/* Encodes an alarm into dst. */
static inline void ms_alarm_encode(const struct ms_alarm *alarm, uint8_t dst[MS_ALARM_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, MS_ALARM_BYTES);

    ms_alarm_wire(&wire, (struct ms_alarm *)alarm);
}

/* Decodes an alarm from src without validating its kind. */
static inline struct ms_alarm ms_alarm_decode(const uint8_t src[MS_ALARM_BYTES])
{
    struct ms_wire wire = ms_wire_reader(src, MS_ALARM_BYTES);
    struct ms_alarm alarm = {0};

    ms_alarm_wire(&wire, &alarm);
    return alarm;
}

#endif
