"""Tests that each AWS setting is followed or rejected by name. A proxy sees where the requests go."""
import contextlib
import json
import pathlib
import re
import ssl
import unittest

from backup_fixture import BackupCase
from fixture import FAILED, isolate
from s3_exchange import SECRET, Exchange, listen

TABLE = pathlib.Path(__file__).parents[2] / "supervisor/backup/s3_settings.def"
KEYS = {"aws_access_key_id": "id", "aws_secret_access_key": "other"}
VARIABLES = {"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "other"}
WEB = {"web_identity_token_file": "token", "role_arn": "role"}
ISSUED = {"AccessKeyId": "issued", "SecretAccessKey": "s", "Token": "t", "SessionToken": "t"}
SECTIONS = "[profile ops]\nregion = ops-1\n[services other]\ns3 =\n  endpoint_url = http://other.test\n"
HOSTS = ["bucket.s3.us-east-1.amazonaws.com", "bucket.s3.eu-west-1.amazonaws.com", "sts.us-east-1.amazonaws.com"]


class Settings(BackupCase):
    is_isolated = False

    @classmethod
    def setUpClass(cls):
        with contextlib.suppress(unittest.SkipTest):
            isolate()
            cls.is_isolated = True

    def setUp(self):
        super().setUp()
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=s3", "-addext",
                     "subjectAltName=" + ",".join(f"DNS:{host}" for host in HOSTS), "-keyout", "key.pem", "-out", "ca.pem")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(self.path("ca.pem"), self.path("key.pem"))
        self.path("token").write_text("proof\n")
        self.url, self.response = listen(self, self.serve), (403, b"")
        self.env = {name: value for name, value in self.env.items() if not re.search("^AWS_|_proxy$", name, re.I)}
        self.env.update(HOME=self.dir, http_proxy=self.url, https_proxy=self.url, AWS_CONFIG_FILE="config")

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
        """Returns the requests and the error of a command. The settings are named as in the table."""
        profile, services, self.seen = "", "", ""
        for name, value in ({"ca_bundle": "ca.pem"} | settings).items():
            line = name.removeprefix("services.").replace(".", " =\n  ") + f" = {value}\n"
            if name.startswith("services."):
                profile, services = profile + "services = own\n", services + line
            elif name.islower():
                profile += line
        self.path("config").write_text(f"[services own]\n{services}[default]\n{profile}{SECTIONS}")
        self.ctl("backup", *command, status=FAILED, **{name: value for name, value in settings.items() if name.isupper()})
        return self.seen + self.stderr

    def test_every_name_in_the_table(self):
        container = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": self.url}
        rejected = {"accelerate": "true", "s3_scope": "legacy", "sts_scope": "legacy", "signature": "sigv4a",
                    "role_source": "x", "process": "x", "other_identity": "x", "customer_key": "x"}
        followed = {  # The other settings, the value, and its effect.
            "profile": (VARIABLES, "ops", "bucket.s3.ops-1.amazonaws.com"),
            "services": (KEYS, "other", "http://other.test/bucket/"),
            "region": (KEYS, "eu-west-1", "/eu-west-1/s3/"),
            "endpoint": (KEYS, "http://s3.test:80/base/", "http://s3.test/base/bucket/"),
            "sts_endpoint": (WEB, "http://sts.test", "POST http://sts.test"),
            "ignore_endpoints": (KEYS | {"endpoint_url": "http://s3.test"}, "TRUE", "amazonaws.com"),
            "addressing": (KEYS | {"endpoint_url": "http://s3.test:8080"}, "virtual", "http://bucket.s3.test:8080/?"),
            "fips": (KEYS, "true", "bucket.s3-fips.us-east-1.amazonaws.com"),
            "dualstack": (KEYS, "true", "bucket.s3.dualstack.us-east-1.amazonaws.com"),
            "ca_file": (KEYS | {"ca_bundle": ""}, "ca.pem", "Credential=id/"),
            "key_id": (KEYS | {"AWS_SECRET_ACCESS_KEY": "s"}, "mine", "Credential=mine/"),
            "secret": ({"aws_access_key_id": "id"}, SECRET, "knows the secret"),
            "token": (KEYS, "mine", "x-amz-security-token: mine"),
            "web_token_file": ({"role_arn": "role"}, "token", "WebIdentityToken=proof"),
            "role": (WEB, "arn:mine", "RoleArn=arn%3Amine"),
            "role_session": (WEB, "mine", "RoleSessionName=mine"),
            "container": ({}, self.url, "Credential=issued/"),
            "container_token_file": (container, "token", "Authorization: proof"),
            "container_token": (container, "mine", "Authorization: mine"),
            "imds_disabled": ({}, "true", "DISABLED is set"),
            "imds_endpoint": ({}, self.url, "Credential=issued/"),
            "imds_mode": ({}, "ipv6", "fd00:ec2::254"),
            "encryption": (KEYS, "AES256", "x-amz-server-side-encryption: AES256"),
            "kms_key": (KEYS, "mine", "x-amz-server-side-encryption-aws-kms-key-id: mine"),
        }
        rows = re.findall(r'^SETTING\((\w+), \w+,\s+"(.*?)",\s+(?:NULL|"(.*)")\)', TABLE.read_text(), re.MULTILINE)
        self.assertCountEqual([row[0] for row in rows], [*rejected, *followed])
        self.start_cluster(1)
        for field, names, values in rows:
            for name in names.split():
                with self.subTest(name):
                    identity = WEB if field in ("sts_scope", "role_source") else KEYS
                    if values or field in rejected:
                        self.assertIn(name, self.observe(identity | {name: rejected.get(field, "unknown")}))
                        self.assertEqual(self.seen, "")
                    if field in rejected:
                        for value in values.split():
                            self.assertIn("Credential=", self.observe(identity | {name: value}))
                        continue
                    if field == "imds_mode" and not self.is_isolated:
                        self.skipTest("needs root, to stay away from a real metadata service")
                    others, value, effect = followed[field]
                    if field in ("secret", "token") and name.isupper():
                        others = {key.upper(): text for key, text in others.items()}
                    self.assertIn(effect, self.observe(others | {name: value}, ["s3://bucket/b"])
                                  if field in ("encryption", "kms_key") else self.observe(others | {name: value}))

    def test_partitions(self):
        for region, domain in {"cn-north-1": "amazonaws.com.cn", "us-gov-west-1": "amazonaws.com",
                               "eusc-de-east-1": "amazonaws.eu", "us-iso-east-1": "c2s.ic.gov",
                               "us-isob-east-1": "sc2s.sgov.gov", "eu-isoe-west-1": "cloud.adc-e.uk",
                               "us-isof-south-1": "csp.hci.ic.gov"}.items():
            self.assertIn(f"CONNECT bucket.s3.{region}.{domain}:443", self.observe(KEYS | {"region": region}))
            self.assertIn(f"CONNECT sts.{region}.{domain}:443", self.observe(WEB | {"region": region}))

    def test_combinations(self):
        self.path("keys").write_text(f"[default]\n  AWS_ACCESS_KEY_ID = id\n  aws_secret_access_key = {SECRET}\n")
        for settings, effect in (
                (KEYS | {"ec2.endpoint_url": "http://ec2.test", "region": "eu-west-1"}, "bucket.s3.eu-west-1"),
                (KEYS | {"s3.addressing_style": "path"}, "CONNECT s3.us-east-1"),
                (KEYS | {"s3.addressing_style": "virtual", "endpoint_url": self.url}, f"{self.url}/bucket/"),
                (KEYS | {"use_fips_endpoint": "true", "endpoint_url": self.url}, "use_fips_endpoint"),
                (KEYS | {"role_arn": "role"}, "role_arn"),
                (KEYS | {"services": "absent"}, "[services absent]"),
                (VARIABLES | {"AWS_PROFILE": "absent"}, "profile absent"),
                (VARIABLES | {"role_arn": "role", "sso_session": "x"}, "Credential=variable/"),
                ({"AWS_WEB_IDENTITY_TOKEN_FILE": "token", "AWS_ROLE_ARN": "pod", "role_arn": "role", "source_profile": "ops"},
                 "source_profile is not supported"),
                (KEYS | {"source_profile": "default"}, "Credential=id/"),
                (KEYS | {"sts_regional_endpoints": "legacy"}, "Credential=id/"),
                (KEYS | {"s3.us_east_1_regional_endpoint": "legacy", "region": "eu-west-1"}, "Credential=id/"),
                (KEYS | {"s3.us_east_1_regional_endpoint": "legacy", "endpoint_url": self.url}, "Credential=id/"),
                (KEYS | {"s3.signature_version": "s3"}, "Credential=id/"),
                ({"credential_process": "x", "AWS_SHARED_CREDENTIALS_FILE": "keys"}, "knows the secret"),
                (KEYS | {"aws_session_token": "t\rInjected: stale"}, "x-amz-security-token: t\n"),
                (WEB | {"use_fips_endpoint": "true", "use_dualstack_endpoint": "true"}, "sts-fips.us-east-1.api.aws"),
                (KEYS | {"aws_session_token": "stale", "AWS_SHARED_CREDENTIALS_FILE": "keys"}, "knows the secret")):
            with self.subTest(settings):
                self.assertIn(effect, self.observe(settings))
                self.assertNotIn("stale", self.seen)
        self.assertIn("CONNECT s3.us-east-1", self.observe(KEYS, ["list", "s3://with.dot"]))

    def test_the_syntax_of_sections(self):
        right, wrong, long = "endpoint_url = http://right.test\n", "endpoint_url = http://wrong.test\n", "p" * 41
        for profile, text, host in (
                ("empty", f"[profile empty]\n[default]\n{wrong}", HOSTS[0]),
                ("a b", f'[profile "a b"] # comment\r\n{right}', "right.test"),
                ("default", f"\ufeff[ default ]\n{right}", "right.test"),
                ("default", '[default]\rendpoint_url\u00a0= "http://right.test"  # local \r', "right.test"),
                (long, f"[profile {long}]\n{right}[profile {long}-test]\n{wrong}", "right.test"),
                ("default", f"[default]\n{right}dynamodb = # local\n  {wrong}", "right.test"),
                ("default", f"[default]\noutput =\n[profile default]\n  {right}", "right.test")):
            with self.subTest(text):
                self.path("own").write_bytes(text.encode())
                self.assertIn(host, self.observe(VARIABLES | {"AWS_CONFIG_FILE": "own", "AWS_PROFILE": profile}))

    def test_a_redirect_stays_in_the_partition(self):
        for region, hosts in ("eu-west-1", HOSTS[:2]), ("cn-north-1", HOSTS[:1]), ("evil.test#", HOSTS[:1]):
            self.response = 301, b"<Error><Endpoint>evil.test</Endpoint></Error>", {"x-amz-bucket-region": region}
            self.assertEqual(re.findall("CONNECT (.*):443", self.observe(KEYS)), hosts)
