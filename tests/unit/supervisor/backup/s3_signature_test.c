/*
 * Tests the signature with the examples in the Amazon S3 API Reference, under "Signature
 * Calculations for the Authorization Header: Transferring Payload in a Single Chunk".
 */
#include "supervisor/backup/s3_signature.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define BUCKET      "https://examplebucket.s3.amazonaws.com"
#define MAY_24_2013 1369353600

static void expect(struct s3_http_request request, const char *names, const char *hex)
{
    struct s3_signature signature;
    char expected[sizeof(signature.authorization)];

    request.key_id = "AKIAIOSFODNN7EXAMPLE";
    request.secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
    request.region = "us-east-1";
    (void)snprintf(expected, sizeof(expected),
                   "AWS4-HMAC-SHA256 Credential=%s/20130524/us-east-1/s3/aws4_request, "
                   "SignedHeaders=%s, Signature=%s",
                   request.key_id, names, hex);
    cr_assert(s3_signature_add(&request, MAY_24_2013, &signature));
    cr_assert_str_eq(signature.authorization, expected);
}

Test(s3_signature, get_object)
{
    expect((struct s3_http_request){"GET", BUCKET "/test.txt", .headers = {{"range", "bytes=0-9"}}},
           "host;range;x-amz-content-sha256;x-amz-date",
           "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

Test(s3_signature, put_object)
{
    expect((struct s3_http_request){"PUT", BUCKET "/test%24file.text",
                                    .headers = {{"x-amz-storage-class", "REDUCED_REDUNDANCY"},
                                                {"date", "Fri, 24 May 2013 00:00:00 GMT"}},
                                    .body = "Welcome to Amazon S3.", .body_bytes = 21},
           "date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class",
           "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
}

Test(s3_signature, get_bucket_lifecycle)
{
    expect((struct s3_http_request){"GET", .url = BUCKET "/?lifecycle="},
           "host;x-amz-content-sha256;x-amz-date",
           "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543");
}

Test(s3_signature, list_objects)
{
    expect((struct s3_http_request){"GET", .url = BUCKET "/?max-keys=2&prefix=J"},
           "host;x-amz-content-sha256;x-amz-date",
           "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}
