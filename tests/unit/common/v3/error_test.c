/* Tests that a client recognizes each error, and only by the start of the server's text. */
#include "common/v3/error.h"

#include <criterion/criterion.h>

#include "common/base/err.h"

Test(v3_error, every_error_is_recognized_as_itself)
{
    static const enum v3_error errors[] = {
#define ERROR(name, ...) V3_ERROR_##name,
#include "common/v3/errors.def"
    };

    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        const char *text = v3_error_text(errors[i]);

        cr_assert_eq(v3_error_find(v3_error_code(errors[i]), text), errors[i], "%s", text);
    }
}

Test(v3_error, text_from_a_user_decides_nothing)
{
    const enum v3_error error = v3_error_find(V3_UNAVAILABLE, "the member \"no leader\" is down");

    cr_assert_eq(error, V3_ERROR_NONE);
    cr_assert_eq(v3_error_status(V3_UNAVAILABLE, error), MS_EUNAVAILABLE);
}

Test(v3_error, the_variants_of_etcd_are_recognized)
{
    cr_assert_eq(v3_error_find(V3_UNKNOWN, "auth: permission denied"), V3_ERROR_PERMISSION_DENIED);
    cr_assert_eq(
        v3_error_find(V3_RESOURCE_EXHAUSTED, "grpc: received message larger than max (9 vs. 8)"),
        V3_ERROR_MESSAGE_TOO_LARGE);
}

Test(v3_error, a_known_text_with_another_code_never_makes_a_write_repeatable)
{
    cr_assert_eq(v3_error_status(V3_UNAVAILABLE, V3_ERROR_NO_LEADER), MS_EDROPPED);
    cr_assert_eq(v3_error_status(V3_UNKNOWN, V3_ERROR_NO_LEADER), MS_EUNAVAILABLE);
}
