"""Generates AWS variables and files. Every value is different, so a request shows where its parts came from."""
import dataclasses
import itertools
import random

REGIONS = ["us-east-1", "us-east-1", "eu-west-1", "ap-southeast-7", "us-gov-west-1", "cn-north-1", "eusc-de-east-1",
           "us-iso-east-1", "us-isob-east-1", "eu-isoe-west-1", "us-isof-south-1", "auto"]
BOOLEANS = ["true", "True", "false", "FALSE"]
PROFILES = ["default", "backup", "Backup", "team a", "profile"]


@dataclasses.dataclass
class Configuration:
    bucket: str
    variables: dict
    files: dict  # The text of each file, by its path below the home directory.
    saved_files: dict  # The same, with what editors and people add, which botocore cannot read.


class Generator:
    def __init__(self, seed, mock_url):
        self.random, self.numbers, self.mock_url = random.Random(seed), itertools.count(), mock_url
        self.tokens = {}

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, *values):
        return self.random.choice(values)

    def unique(self, prefix):
        return f"{prefix}{next(self.numbers)}"

    def endpoint(self):
        return self.pick("http://{}.test", "http://{}.test:9000/", "https://{}.test", "http://{}.test/base").format(
            self.unique("host"))

    def region(self):
        return self.pick("aws-global", "fips-us-east-1") if self.chance(0.02) else self.pick(*REGIONS)

    def token_file(self):
        name = self.unique("token")
        self.tokens[name] = self.unique("proof")
        return name

    def some(self, *rows):
        """Draws from rows of a probability, a name and a function or list for its value."""
        return {name: "" if self.chance(0.04) else values() if callable(values) else self.pick(*values)
                for probability, name, values in rows if self.chance(probability)}

    def keys(self, probability, convert):
        if not self.chance(probability):
            return {}
        return {convert(name): value for name, value in self.some(
            (0.97, "aws_access_key_id", lambda: self.unique("KEY")),
            (0.97, "aws_secret_access_key", lambda: self.unique("se#c;r=e:t/+")),
            (0.3, "aws_session_token", lambda: self.unique("session==")),
            (0.1, "aws_security_token", lambda: self.unique("security"))).items()}

    def web_identity(self, probability, convert):
        if not self.chance(probability):
            return {}
        return {convert(name): value for name, value in self.some(
            (0.9, "web_identity_token_file", self.token_file),
            (0.9, "role_arn", lambda: self.unique("arn:aws:iam::123456789012:role/r")),
            (0.3, "role_session_name", lambda: self.unique("name"))).items()}

    def shared(self, scale):
        """Returns the settings that have the same name as a variable and as a key."""
        return self.some((0.2 * scale, "endpoint_url", self.endpoint),
                         (0.06 * scale, "ignore_configured_endpoint_urls", BOOLEANS),
                         (0.08 * scale, "use_fips_endpoint", BOOLEANS),
                         (0.08 * scale, "use_dualstack_endpoint", BOOLEANS),
                         (0.05 * scale, "s3_us_east_1_regional_endpoint", ["regional", "legacy"]),
                         (0.04 * scale, "sts_regional_endpoints", ["regional", "legacy"]),
                         (0.1 * scale, "ec2_metadata_v1_disabled", BOOLEANS))

    def profile(self, scale):
        def nested():
            return self.some((0.5, "addressing_style", ["path", "virtual", "auto"]),
                             (0.2, "use_dualstack_endpoint", ["true", "false"]),
                             (0.1, "use_accelerate_endpoint", ["true", "false"]),
                             (0.2, "us_east_1_regional_endpoint", ["regional", "legacy"]),
                             (0.1, "endpoint_url", self.endpoint), (0.3, "max_concurrent_requests", ["4"]))

        return self.keys(0.6, str) | self.web_identity(0.12 * scale, str) | self.shared(scale) | self.some(
            (0.6 * scale, "region", self.region), (0.3 * scale, "s3", nested), (0.15 * scale, "services", ["own"]),
            (0.1, "ec2", lambda: {"endpoint_url": self.endpoint(), "region": self.region()}),
            (0.2, "output", ["json", "two\n    [lines]", "a\n\n    region = continued"]),
            (0.03, "credential_process", ["false", "false\n    --flag"]), (0.03, "source_profile", PROFILES),
            (0.02, "sso_account_id", ["1"]), (0.02, "sso_start_url", ["https://sso.test"]))

    def sections(self, titles, scale):
        chosen = [title for title in titles if self.chance(0.6)] + ["DEFAULT"] * self.chance(0.05)
        return [(title, self.profile(scale)) for title in chosen]

    def render(self, sections):
        """Returns the text of a file for botocore, and the same text as somebody might have saved it."""
        self.random.shuffle(sections)
        lines = []
        for title, keys in sections:
            lines.append((f"[{title}]", None))
            indent = self.pick("", "", "", "  ")
            for name, value in self.random.sample(list(keys.items()), len(keys)):
                start = indent + self.pick(name, name, name, name.upper()) + self.pick(" = ", " = ", "=", ": ", "\t= ")
                if isinstance(value, dict):
                    lines += [(start, None), *((f"{indent}\t{key} = ", text) for key, text in value.items())]
                else:
                    lines.append((start, value))
                if self.chance(0.1):
                    lines.append((self.pick("", "# region = commented", "  ; note", "   "), None))
        end = self.pick("\n", "\n", "\r\n")
        clean = "".join(f"{start}{value or ''}\n" for start, value in lines)
        if self.chance(0.8):
            return [clean.replace("\n", end)] * 2
        forms = ["{}", "{}", '"{}"', "{} # note", "{}\t; note", "{}\u00a0"]
        saved = "".join(start + (self.pick(*forms) if value and "\n" not in value else "{}").format(value or "") + "\n"
                        for start, value in lines)
        return clean, self.pick("", "\ufeff") + saved.replace("\n", end).rstrip()

    def variables(self):
        def prefixed(name):
            return f"AWS_{name.upper()}"

        return self.keys(0.25, str.upper) | self.web_identity(0.12, prefixed) | {
            prefixed(name): value for name, value in self.shared(0.7).items()} | self.some(
            (0.5, "AWS_PROFILE", PROFILES), (0.06, "AWS_DEFAULT_PROFILE", PROFILES),
            (0.2, "AWS_REGION", self.region), (0.2, "AWS_DEFAULT_REGION", self.region),
            (0.08, "AWS_ENDPOINT_URL_S3", self.endpoint), (0.1, "AWS_ENDPOINT_URL_STS", self.endpoint),
            (0.02, "AWS_ACCESS_KEY", ["ALIAS"]), (0.05, "AWS_EC2_METADATA_DISABLED", BOOLEANS),
            (0.2, "AWS_CONTAINER_CREDENTIALS_FULL_URI", [f"{self.mock_url}/container"]),
            (0.3, "AWS_CONTAINER_AUTHORIZATION_TOKEN", lambda: self.unique("bearer")),
            (0.2, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", self.token_file),
            (0.15, "AWS_CONFIG_FILE", ["~/.aws/config", ".aws/config", ".aws/credentials", "missing", "/dev/null"]),
            (0.15, "AWS_SHARED_CREDENTIALS_FILE", ["~/.aws/credentials", ".aws/config", "missing"])) | {
            # This is always set, so that no program can ask a real metadata service.
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"{self.mock_url}/{self.pick('v2', 'v2/', 'v1', 'none')}",
            "BOTO_CONFIG": self.pick("boto", *["missing"] * 20)}

    def generate(self):
        services = [("services own", {name: {"endpoint_url": self.endpoint()} for name in ("s3", "sts", "ec2")
                                      if self.chance(0.7)} | {"kms": {"endpoint_url": self.endpoint()}})]
        titles = ["default", "profile default", self.pick("profile backup", "profile  backup ", 'profile "backup"'),
                  "profile Backup", "backup", "profile 'team a'", "profile team a", "profile profile", "profile"]
        texts = {".aws/config": self.render(self.sections(titles, 1) + services * self.chance(0.95)),
                 ".aws/credentials": self.render(self.sections([*PROFILES, "profile backup"], 0.2)),
                 "boto": self.render([("Credentials", self.keys(1, str))])}
        variables = self.variables()
        return Configuration(self.pick("bucket", "bucket", "with.dot", "Upper_Case"), variables,
                             *({name: pair[side] for name, pair in texts.items()} | self.tokens for side in (0, 1)))
