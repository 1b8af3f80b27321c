/*
 * Tests the responses to conditional GET requests.
 */
#include "apid/rest/read_response.h"

#include <criterion/criterion.h>

static const struct ms_kv version = {
    .value = (const uint8_t *)"v", .value_bytes = 1, .mod_revision = 7};

Test(read_response, existing_key_gets_200_304_or_412)
{
    struct api_request request = {.kind = API_GET};
    struct response response = read_response_for_key(&request, &version);

    cr_assert_eq(response.status, 200);
    cr_assert_eq(response.body_bytes, 1);
    cr_assert_eq(response.revision, 7);
    request.if_none_match_revision = 6;
    cr_assert_eq(read_response_for_key(&request, &version).status, 200);
    request.if_none_match_revision = 7;
    cr_assert_eq(read_response_for_key(&request, &version).status, 304);
    request = (struct api_request){.kind = API_GET, .if_none_match_any = true};
    cr_assert_eq(read_response_for_key(&request, &version).status, 304);
    request = (struct api_request){
        .kind = API_GET, .condition = MS_CONDITION_MOD_REVISION, .revision = 6};
    cr_assert_eq(read_response_for_key(&request, &version).status, 412);
    request.revision = 7;
    cr_assert_eq(read_response_for_key(&request, &version).status, 200);
}

Test(read_response, missing_key_gets_404_or_412)
{
    struct api_request request = {.kind = API_GET};

    cr_assert_eq(read_response_not_found(&request).status, 404);
    request.condition = MS_CONDITION_PRESENT;
    cr_assert_eq(read_response_not_found(&request).status, 412);
}
