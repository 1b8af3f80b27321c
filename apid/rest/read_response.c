#include "apid/rest/read_response.h"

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

struct response read_response_for_list(const struct list *list)
{
    return (struct response){.status = 200,
                             .type = RESPONSE_JSON,
                             .body = list->text,
                             .body_bytes = list->len_bytes,
                             .is_truncated = list->is_truncated};
}
