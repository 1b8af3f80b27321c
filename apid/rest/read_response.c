#include "apid/rest/read_response.h"

#include <inttypes.h>
#include <stdio.h>

struct response read_response_for_key(const struct api_request *request, const struct ms_kv *kv)
{
    if (request->condition == MS_CONDITION_MOD_REVISION && kv->mod_revision != request->revision) {
        return response_error(API_ERROR_CONDITION_FAILED);
    }
    if (request->if_none_match_any || request->if_none_match_revision == kv->mod_revision) {
        return (struct response){
            .status = 304, .type = RESPONSE_EMPTY, .revision = kv->mod_revision};
    }
    return (struct response){.status = 200,
                             .type = RESPONSE_OCTETS,
                             .body = kv->value,
                             .body_bytes = kv->value_bytes,
                             .revision = kv->mod_revision};
}

struct response read_response_not_found(const struct api_request *request)
{
    return response_error(request->condition == MS_CONDITION_NONE
                              ? request_missing_key_error(request)
                              : API_ERROR_CONDITION_FAILED);
}

static bool is_same_tag(struct list_tag a, struct list_tag b)
{
    return a.form == b.form && a.revision == b.revision && a.count == b.count;
}

struct response read_response_for_list(const struct api_request *request, const struct list *list,
                                       struct list_tag tag,
                                       char etag[static READ_RESPONSE_ETAG_BYTES])
{
    if (request->condition == MS_CONDITION_PRESENT
            ? list->count == 0
            : request->condition != MS_CONDITION_NONE && !is_same_tag(request->if_match_tag, tag)) {
        return response_error(API_ERROR_CONDITION_FAILED);
    }
    if (tag.form == LIST_TAG_PAGE) {
        (void)snprintf(etag, READ_RESPONSE_ETAG_BYTES, "\"%" PRIu64 "-page\"", tag.revision);
    } else {
        (void)snprintf(etag, READ_RESPONSE_ETAG_BYTES, "\"%" PRIu64 "-%" PRIu64 "\"", tag.revision,
                       tag.count);
    }
    if (request->if_none_match_any ? list->count > 0
                                   : is_same_tag(request->if_none_match_tag, tag)) {
        return (struct response){.status = 304, .type = RESPONSE_EMPTY, .etag = etag};
    }
    return (struct response){.status = 200,
                             .type = RESPONSE_JSON,
                             .body = list->text,
                             .body_bytes = list->len_bytes,
                             .etag = etag,
                             .is_truncated = list->is_truncated};
}
