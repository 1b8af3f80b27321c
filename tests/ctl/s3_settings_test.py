"""Tests AWS's settings where tests/aws cannot compare them with botocore. A proxy sees where the requests go."""
import contextlib
import json
import re
import ssl
import time

from backup_fixture import BackupCase
from fixture import FAILED
from s3_exchange import SECRET, Exchange, listen

KEYS = {"aws_access_key_id": "id", "aws_secret_access_key": "other"}
VARIABLES = {"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "other"}
ISSUED = {"AccessKeyId": "issued", "SecretAccessKey": "s", "Token": "t", "SessionToken": "t"}
HOSTS = ["bucket.s3.us-east-1.amazonaws.com", "bucket.s3.eu-west-1.amazonaws.com"]


class Settings(BackupCase):
    def setUp(self):
        super().setUp()
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=s3", "-addext",
                     "subjectAltName=" + ",".join(f"DNS:{host}" for host in HOSTS), "-keyout", "key.pem", "-out", "ca.pem")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(self.path("ca.pem"), self.path("key.pem"))
        self.url, self.response = listen(self, self.serve), (403, b"")
        self.env = {name: value for name, value in self.env.items() if not re.search("^AWS_|_proxy$", name, re.I)}
        self.env.update(HOME=self.dir, http_proxy=self.url, https_proxy=self.url, AWS_CONFIG_FILE="config",
                        AWS_EC2_METADATA_SERVICE_ENDPOINT=self.url)

    def serve(self, exchange):
        self.seen += f"{exchange.command} {exchange.path}\n{exchange.headers}{exchange.body}\n"
        if exchange.command == "CONNECT":
            exchange.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with contextlib.suppress(ssl.SSLError), self.tls.wrap_socket(exchange.connection.dup(), True) as tunnel:
                Exchange(tunnel, exchange.client_address, exchange.server)
        elif "x-amz-date" in exchange.headers:
            self.seen += "knows the secret" * exchange.is_signed(key_id="id")
            exchange.reply(*((404, b"") if "Range" in exchange.headers else self.response))
        else:
            exchange.reply(200, b"role" if exchange.path.endswith(("token", "credentials/")) else json.dumps(ISSUED).encode())

    def observe(self, settings, command=("list", "s3://bucket")):
        """Returns the requests and the error of a command. The settings are named as in s3_settings.def."""
        profile, services, self.seen = "", "", ""
        for name, value in ({"ca_bundle": "ca.pem"} | settings).items():
            line = name.removeprefix("services.").replace(".", " =\n  ") + f" = {value}\n"
            if name.startswith("services."):
                profile, services = profile + "services = own\n", services + line
            elif name.islower():
                profile += line
        self.path("config").write_text(f"[services own]\n{services}[default]\n{profile}")
        self.ctl("backup", *command, status=FAILED, **{name: value for name, value in settings.items() if name.isupper()})
        return self.seen + self.stderr

    def test_settings_that_botocore_lacks(self):
        virtual = KEYS | {"endpoint_url": "http://s3.test:8080"}
        for name in "AWS_S3_ADDRESSING_STYLE", "services.s3.addressing_style", "addressing_style":
            self.assertIn("http://bucket.s3.test:8080/?", self.observe(virtual | {name: "virtual"}))
        self.assertIn(f"{self.url}/bucket/", self.observe(KEYS | {"addressing_style": "virtual", "endpoint_url": self.url}))
        self.assertIn("http://s3.test/base/bucket/", self.observe(KEYS | {"endpoint_url": "http://s3.test:80/base/"}))
        self.start_cluster(1)
        for name, value, header in (("AWS_SERVER_SIDE_ENCRYPTION", "AES256", "x-amz-server-side-encryption"),
                                    ("AWS_SSE_KMS_KEY_ID", "mine", "x-amz-server-side-encryption-aws-kms-key-id")):
            self.assertIn(f"{header}: {value}", self.observe(KEYS | {name: value}, ["s3://bucket/b"]))

    def test_unsupported_settings_are_rejected_by_name(self):
        for name, value in (
                ("AWS_SSE_CUSTOMER_KEY_BASE64", "x"), ("AWS_AUTH_SCHEME_PREFERENCE", "sigv4a"), ("use_fips_endpoint", "1"),
                ("credential_process", "x"), ("login_session", "x"), ("sso_role_name", "x"), ("role_arn", "x"),
                ("AWS_CREDENTIAL_FILE", "x"), ("AWS_ACCESS_KEY", "x"), ("ec2_instance_profile_name", "x"),
                ("disable_ec2_metadata", "true"), ("metadata_service_timeout", "soon"), ("AWS_CONFIG_FILE", "$HOME/x"),
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", self.url.replace("127.0.0.1", "0.0.0.0")),
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", self.url.replace("127.0.0.1", "localhost:1@0.0.0.0"))):
            with self.subTest(name):
                self.assertIn(name, self.observe({name: value}))
                self.assertEqual(self.seen, "")
        self.assertIn("AWS_SESSION_TOKEN has more than one line",
                      self.observe(VARIABLES | {"AWS_SESSION_TOKEN": "t\rInjected: header"}))

    def test_the_profile_has_the_key_that_signs(self):
        right = f"aws_access_key_id = id\naws_secret_access_key = {SECRET}\n"
        wrong = "aws_access_key_id = wrong\naws_secret_access_key = wrong\n"
        for profile, text, effect in (
                ("ops", f"[profile ops]\n{right}[ops]\n{wrong}", "knows the secret"),
                ("ops", f"[profile x]\ncredential_process = login\n  --flag\n[profile ops]\n{right}", "knows the secret"),
                ("a b", f'\ufeff[profile "a b"] # comment\n{right}'.replace("\n", "\r"), "knows the secret"),
                ("ops", f"[ops]\n{wrong}", "cannot find [profile ops]"),
                ("default", f"[ default ]\n{wrong}", "remove the spaces"),
                ("default", f"[default]\n{right}{wrong}", "line 4 of own repeats an earlier key"),
                ("default", f"[default]\n{right}[default]\n", "line 4 of own repeats the title"),
                ("default", f"[default]\n{right}  region = x\n", "aws_secret_access_key has more than one line"),
                ("default", wrong, "line 1 of own is not in a section")):
            with self.subTest(text):
                self.path("own").write_bytes(text.encode())
                self.assertIn(effect, self.observe({"AWS_CONFIG_FILE": "own", "AWS_SHARED_CREDENTIALS_FILE": "missing",
                                                    "AWS_PROFILE": profile, "AWS_ENDPOINT_URL": self.url}))
                self.assertNotIn("wrong", self.seen)

    def test_an_instance_that_issues_no_token(self):
        def serve(exchange):
            if exchange.command == "PUT":
                fault(exchange)
            elif needs_token:
                exchange.reply(401, b"")
            else:
                self.serve(exchange)

        def reject(exchange):
            exchange.reply(403, b"")

        instance = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": listen(self, serve)}
        for fault, needs_token, settings, effect in (  # noqa: B007 - serve() reads them.
                (Exchange.hang, False, {}, "Credential=issued/"), (reject, False, {}, "Credential=issued/"),
                (reject, True, {}, "hop limit"), (reject, False, {"ec2_metadata_v1_disabled": "true"}, "IMDSv2 token")):
            self.assertIn(effect, self.observe(instance | settings))

    def test_a_slow_server_gets_more_time(self):
        def serve(exchange):
            time.sleep(13)
            exchange.reply(200, b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")

        self.ctl("backup", "list", "s3://bucket", AWS_ENDPOINT_URL=listen(self, serve), NO_PROXY="*", **VARIABLES)

    def test_a_redirect_stays_in_the_partition(self):
        for region, hosts in ("eu-west-1", HOSTS), ("cn-north-1", HOSTS[:1]), ("evil.test#", HOSTS[:1]):
            self.response = 301, b"<Error><Endpoint>evil.test</Endpoint></Error>", {"x-amz-bucket-region": region}
            self.assertEqual(re.findall("CONNECT (.*):443", self.observe(KEYS)), hosts)
