"""Tests the S3 client, with this machine's libcurl and Expat, against a server that checks every signature."""
import itertools
import re
import urllib.parse

from backup_fixture import BackupCase
from fixture import FAILED
from s3_exchange import KEY_ID, SECRET, TWO_PARTS, listen

SSE = "x-amz-server-side-encryption"


def error(status, code, more=""):
    return status, f"<Error><Code>{code}</Code>{more}</Error>".encode()


def entry(number, directory="prod"):
    return (f"<Contents><Key>{directory}/metastore-0000000000000007-cli-{number:08}-20270115T075959Z-i5-r5.backup</Key>"
            "<Size>1</Size></Contents>")


def page(content, truncated=None, token=None):
    return (f"<ListBucketResult>{content}" + f"<IsTruncated>{truncated}</IsTruncated>" * (truncated is not None) +
            f"<NextContinuationToken>{token}</NextContinuationToken>" * (token is not None) + "</ListBucketResult>")


class Protocol(BackupCase):
    """self.quirk(exchange) can return a response in place of the usual one."""

    def setUp(self):
        super().setUp()
        self.objects, self.parts, self.requests, self.signer = {}, {}, [], {}
        self.quirk, self.rejection = lambda _: None, error(403, "SignatureDoesNotMatch")
        self.env = {name: value for name, value in self.env.items() if not name.startswith("AWS_")}
        self.env.update(HOME=self.dir, no_proxy="*", AWS_ENDPOINT_URL=listen(self, self.serve),
                        AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET)

    def serve(self, exchange):
        exchange.key, _, query = exchange.path.partition("?")
        exchange.query = dict(urllib.parse.parse_qsl(query, True))
        self.requests.append(exchange)
        exchange.reply(*(self.quirk(exchange) or self.respond(exchange)
                         if exchange.is_signed(**self.signer) else self.rejection))

    def respond(self, exchange):
        if "uploads" in exchange.query:
            return 200, b"<Result><UploadId>a+b/c=</UploadId></Result>"
        if "partNumber" in exchange.query:
            self.parts[exchange.query["partNumber"]] = exchange.body
            return 200, b"", {"etag": exchange.query["partNumber"]}
        if exchange.command != "GET":
            self.objects[exchange.key] = exchange.body if exchange.command == "PUT" else b"".join(
                self.parts.pop(tag) for tag in re.findall("<ETag>(.*?)<", exchange.body.decode()))
            return 200, b""
        if exchange.key not in self.objects:
            return error(404, "NoSuchKey")
        return self.read(exchange) if "Range" in exchange.headers else (200, self.objects[exchange.key])

    def read(self, exchange, status=206, form="bytes {}-{}/{}", limit=None, shift=0):
        if exchange.key not in self.objects or "Range" not in exchange.headers:
            return None
        first, last = (int(number) + shift for number in re.findall(r"\d+", exchange.headers["Range"]))
        whole = self.objects[exchange.key]
        data = whole[first:last + 1][:limit]
        return status, data, {"Content-Range": form.format(first, first + len(data) - 1, len(whole))} if form else {}

    def round_trip(self, keys=0):
        self.objects.clear()
        self.requests.clear()
        self.ctl("backup", "s3://bucket/a b+c/../ü&=%2B")
        self.assertIn(f" {keys} keys", self.ctl("check", "s3://bucket/a b+c/../ü&=%2B"))

    def test_a_large_backup_with_encryption_expiring_credentials_and_no_ranges(self):
        def rotate(exchange=None):
            number = len(self.requests)
            self.signer = {"key_id": f"id{number}", "secret": f"secret{number}"}
            self.path("keys").write_text("[default]\naws_access_key_id={key_id}\naws_secret_access_key={secret}\n"
                                         "aws_session_token=a+token".format(**self.signer))
            self.rejection = next(rejections)
            return (200, self.objects[exchange.key]) if self.objects else None

        rejections = itertools.cycle([error(400, "ExpiredToken"), error(403, "InvalidAccessKeyId"), (401, b"")])
        self.node, = self.start_cluster(1)
        self.fill(2 * TWO_PARTS)  # More than the limit for a response in memory.
        self.env.update(AWS_ACCESS_KEY_ID="", AWS_SHARED_CREDENTIALS_FILE="keys", AWS_SSE_KMS_KEY_ID="alias/k")
        self.quirk = rotate
        rotate()
        self.round_trip(2 * TWO_PARTS)
        for each in self.requests:
            self.assertEqual((each.headers[SSE], each.headers[f"{SSE}-aws-kms-key-id"]),
                             ("aws:kms", "alias/k") if "uploads" in each.query else (None, None))

    def test_odd_responses_to_transfers(self):
        def first_put(response):
            return lambda x: x.command == "PUT" and len(self.requests) == 2 and response

        self.start_cluster(1)
        for name, self.quirk in {
            "none": lambda x: None,
            "a bare 404": lambda x: x.command == "GET" and not self.objects and (404, b""),
            "short ranges": lambda x: self.read(x, limit=100),
            "a range with status 200": lambda x: self.read(x, status=200),
            "another range": lambda x: self.read(x, shift=1),
            "no total size": lambda x: self.read(x, form="bytes {}-{}/*"),
            "no Content-Range": lambda x: self.read(x, form=None),
            "rejected ranges": lambda x: self.read(x) and error(416, "InvalidRange"),
            "no conditional writes": lambda x: "If-None-Match" in x.headers and error(400, "NotImplemented"),
            "an error with status 200": first_put(error(200, "InternalError")),
            "a conflict": first_put(error(409, "ConditionalRequestConflict")),
            "throttling with status 400": first_put(error(400, "Throttling")),
        }.items():
            with self.subTest(name):
                self.round_trip()

    def test_odd_listings(self):
        """Each case maps a token or a marker to its page. A usable listing has two backups."""
        def serve(exchange):
            if "prefix" not in exchange.query:
                return error(404, "NoSuchKey")
            position = exchange.query.get("continuation-token", exchange.query.get("marker", ""))
            return 200, (page("") if "archive" in exchange.query["prefix"] else pages[position]).encode()

        self.quirk, one, two = serve, entry(1), entry(2)
        for pages in ({"": page(one, "true", "a+b/c =="), "a+b/c ==": page(two, "false")},
                      {"": page("", "True", "t"), "t": page(one + two, " False\n", "t")},
                      {"": page(one, token="t" * 3000), "t" * 3000: page(two)},
                      {"": page(one, token="t"), "t": page(two, token="")},
                      {"": page(one + "<NextMarker>m</NextMarker>", "true"), "m": page(two)},
                      {"": page(one, "true"), re.search("<Key>(.*?)<", one)[1]: page(two)},
                      {"": "\n\t<?xml version='1.0'?>" + re.sub("(</?)", r"\1s3:", page(one + two))},
                      {"": page(one + two + entry(3, "prod/metastore-other"))}):
            with self.subTest(pages):
                self.assertEqual(len(self.json("backup", "list", "s3://bucket/prod")[0]["backups"]), 2)
        for pages in {"": "<html/>"}, {"": page("", "true")}, dict.fromkeys(["", "t"], page(one, "true", "t")):
            with self.subTest(pages):
                self.ctl("backup", "list", "s3://bucket/prod", status=FAILED)
                self.assertIn("is invalid", self.stderr)

    def test_pages_that_form_a_cycle(self):
        for length in 2, 3, 7:
            self.requests.clear()
            self.quirk = lambda _: len(self.requests) < 30 and (
                200, page(entry(1), "true", len(self.requests) % length).encode())
            self.ctl("backup", "list", "s3://bucket/prod", status=FAILED)
            self.assertIn("is invalid", self.stderr)

    def test_a_server_cannot_forge_a_line_of_output(self):
        self.quirk = lambda _: error(403, "A\nB", "<Message>no&#13;\nrestored node 1\x9b2J</Message>")
        self.ctl("backup", "list", "s3://bucket/prod", status=FAILED)
        self.assertRegex(self.stderr, r"\Aerror: [ -~]*restored node 1[ -~]*\n?\Z")

    def test_a_redirect_changes_only_the_region(self):
        strays = []
        elsewhere = {"Location": listen(self, strays.append)}
        self.start_cluster(1)
        self.signer = {"region": "eu-west-1"}
        for self.rejection in (error(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"),
                               *((status, b"", elsewhere | {"x-amz-bucket-region": "eu-west-1"}) for status in (301, 307))):
            self.round_trip()
            self.assertEqual([each.is_signed() for each in self.requests[:4]], [True, False, False, False])
        for region in "", "us-east-1", "evil.test/", "x" * 64:
            self.requests, self.rejection = [], (307, b"", elsewhere | {"x-amz-bucket-region": region})
            self.ctl("backup", "list", "s3://bucket", status=FAILED)
            self.assertEqual((len(self.requests), strays), (1, []))

    def test_lasting_errors_are_not_retried(self):
        for self.rejection, advice in ((error(403, "InvalidObjectState"), "is archived; restore it"),
                                       (error(400, "ExpiredToken"), "renew the credentials")):
            self.requests, self.signer = [], {"secret": "other"}
            self.ctl("restore", "s3://bucket/b", "--dry-run", status=FAILED)
            self.assertIn(advice, self.stderr)
            sent = [(each.path, each.headers["Range"]) for each in self.requests]
            self.assertCountEqual(sent, set(sent))
