/*
 * A request for a page of sizes or of revision times, which storaged serves with either engine.
 */
#ifndef METASTORE_APID_STORE_PAGE_QUERY_H
#define METASTORE_APID_STORE_PAGE_QUERY_H

#include "common/base/bytes.h"
#include "common/ipc/api_store_messages.h"

struct store_page_query {
    enum ms_store_read_kind kind;
    struct ms_bytes payload;
};

#endif
