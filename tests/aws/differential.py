"""Lists a bucket with botocore and with metastorectl under generated settings, and compares the requests.

Both must use the same URL, region and identity, or else metastorectl must send nothing to the bucket and name a
setting. botocore sends nothing at all, and metastorectl reaches only a proxy on loopback that plays every service.
"""
import argparse
import collections
import contextlib
import functools
import json
import os
import pathlib
import re
import ssl
import subprocess
import tempfile
import types
import unittest.mock
import urllib.parse

import botocore.awsrequest
import botocore.httpsession
import botocore.loaders
import botocore.session
from configurations import Generator
from s3_exchange import Exchange, listen

EXPIRY = "2999-01-01T00:00:00Z"
LISTING = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"

# What metastorectl may reject although botocore lists the bucket, and the setting that must then be present.
UNSUPPORTED = {
    "use_accelerate_endpoint must be": "use_accelerate_endpoint",
    "cannot be combined with an endpoint URL": "use_(fips|dualstack)_endpoint",
    "endpoint_url is not supported below s3": r"\n *\tendpoint_url",
    "AWS_STS_REGIONAL_ENDPOINTS": "sts_regional_endpoints",
    "AWS_PROFILE and AWS_DEFAULT_PROFILE differ": "AWS_DEFAULT_PROFILE",
    "rename AWS_ACCESS_KEY ": "AWS_ACCESS_KEY=",
    "BOTO_CONFIG": "BOTO_CONFIG=boto",
    "is not a valid region": "aws-global|fips-us-east-1",
    "remove the spaces next to the brackets": r" \]",
    "must both have a value": r"aws_(secret_)?access_key(_id)?\s*[=:] *\r?\n",
    "cannot find [services own]": "services",
    "source_profile is not supported": "source_profile",
}

# What metastorectl may accept although botocore fails, and botocore's error.
TOLERATED = {
    "an empty value": r'profile \(\) could|(option|style)  is invalid|the "" services|host .None.|\'str\' object|'
                      r"No such file or directory: ''",
    "AWS_PROFILE=default without that profile": r"profile \(default\) could not be found",
    "role_arn in the profile with a token file in a variable": "Partial credentials found in assume-role",
    "a region without FIPS or IPv6 hosts, whose name then does not resolve": "EndpointVariantError|does not support FIPS",
}

Request = collections.namedtuple("Request", "url region key_id token")


def issue(key_id, token_name):
    return {"AccessKeyId": key_id, "SecretAccessKey": f"secret of {key_id}", token_name: "issued", "Expiration": EXPIRY}


def respond(method, url, headers, body):
    """Plays the services that issue credentials. The key that they issue describes the request for it."""
    target = urllib.parse.urlsplit(url)
    version, _, path = target.path[1:].partition("/")
    if method == "POST":
        form = dict(urllib.parse.parse_qsl(body))
        session = re.sub("^(botocore-session-.*|metastore)$", "unnamed", form.get("RoleSessionName", ""))
        described = f"{target.scheme}.{target.netloc}.{version}.{form['RoleArn'][-6:]}.{session}."
        fields = issue(re.sub(r"[^\w.-]", "_", described + form.get("WebIdentityToken", "")), "SessionToken")
        return 200, "<Response><{0}Result><Credentials>{1}</Credentials></{0}Result></Response>".format(
            form["Action"], "".join(f"<{name}>{value}</{name}>" for name, value in fields.items()))
    if version == "container":
        return 200, json.dumps(issue(f"container.{headers.get('Authorization', '')}", "Token"))
    if version == "none" or method == "PUT":
        return (200, "imds") if version == "v2" else (404, "")
    if version == "v2" and headers.get("x-aws-ec2-metadata-token") != "imds":
        return 401, ""
    return 200, json.dumps(issue(f"instance.{version}", "Token")) if path.endswith("/role") else "role"


def describe(url, headers):
    key_id, _, region = re.search("Credential=([^,]*)", headers["Authorization"])[1].split("/")[:3]
    return Request(url.partition("?")[0].rstrip("/"), region, key_id, headers.get("X-Amz-Security-Token") or None)


def write_files(files):
    for name, text in files.items():
        pathlib.Path(name).write_bytes(text.encode())


class Listed(BaseException):
    """Ends botocore's call at its request to the bucket."""


def send_for_botocore(_session, request):
    headers = botocore.awsrequest.HeadersDict(
        {name: value.decode() if isinstance(value, bytes) else value for name, value in request.headers.items()})
    if "list-type" in request.url:
        raise Listed(describe(request.url, headers))
    status, body = respond(request.method, request.url, headers, request.body)
    return botocore.awsrequest.AWSResponse(request.url, status, {}, types.SimpleNamespace(stream=lambda: [body.encode()]))


@functools.cache
def shared_loader():
    return botocore.loaders.create_loader()


def ask_botocore(configuration):
    """Returns botocore's request to the bucket and its secret key, or its error and None."""
    variables = dict(configuration.variables, HOME=os.getcwd())
    # AWS's command line differs from botocore in that it reads AWS_REGION, and has us-east-1's regional host as
    # its default. So do the other SDKs.
    if variables.get("AWS_REGION"):
        variables["AWS_DEFAULT_REGION"] = variables["AWS_REGION"]
    elif variables.get("AWS_DEFAULT_REGION") == "":
        del variables["AWS_DEFAULT_REGION"]
    write_files(configuration.files)
    with unittest.mock.patch.dict(os.environ, variables, clear=True):
        try:
            session = botocore.session.Session()
            session.register_component("data_loader", shared_loader())
            region = session.get_config_variable("region") or "us-east-1"
            scope = (session.get_config_variable("s3") or {}).get("us_east_1_regional_endpoint")
            session.create_client("s3", region).list_objects_v2(Bucket=configuration.bucket)
        except Listed as listed:
            request, = listed.args
            if scope is None:
                request = request._replace(url=request.url.replace("s3.amazonaws.com", "s3.us-east-1.amazonaws.com"))
            return request, session.get_credentials().secret_key
        except Exception as error:  # noqa: BLE001 - botocore has no common base class for invalid settings.
            return f"{type(error).__name__}: {error}", None
    raise AssertionError("botocore has sent no request")


class Proxy:
    """Plays every service for metastorectl, and keeps its request to the bucket."""

    def __init__(self, stack):
        self.url = listen(types.SimpleNamespace(enterContext=stack.enter_context, addCleanup=stack.callback), self.serve)
        self.listing, self.tunnel = None, ""
        self.openssl("-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.pem")

    @staticmethod
    def openssl(*arguments):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", *arguments], check=True,
                       capture_output=True)

    @staticmethod
    @functools.cache
    def context_for(host):
        Proxy.openssl("-subj", "/CN=s3", "-addext", f"subjectAltName=DNS:{host}", "-CA", "ca.pem", "-CAkey", "ca.key",
                      "-keyout", "host.key", "-out", "host.pem")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("host.pem", "host.key")
        return context

    def serve(self, exchange):
        if exchange.command == "CONNECT":
            exchange.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            context = self.context_for(exchange.path.partition(":")[0])
            with context.wrap_socket(exchange.connection.dup(), True) as tunnel:
                Exchange(tunnel, exchange.client_address, exchange.server)
            return
        scheme = "https" if isinstance(exchange.connection, ssl.SSLSocket) else "http"
        url = urllib.parse.urljoin(f"{scheme}://{exchange.headers['Host']}", exchange.path)
        if "list-type" in url:
            self.listing = describe(url, exchange.headers), exchange
            exchange.reply(200, LISTING.encode())
        else:
            status, body = respond(exchange.command, url, exchange.headers, exchange.body.decode())
            exchange.reply(status, body.encode())


def compare(configuration, program, proxy):
    """Returns the kind of outcome. Raises AssertionError if metastorectl is wrong."""
    expected, secret = ask_botocore(configuration)
    write_files(configuration.saved_files)
    proxy.listing = None
    error = subprocess.run([program, "backup", "list", f"s3://{configuration.bucket}/prod"], capture_output=True,
                           text=True, timeout=120, check=False,
                           env=dict(configuration.variables, HOME=os.getcwd(), AWS_CA_BUNDLE="ca.pem",
                                    http_proxy=proxy.url, https_proxy=proxy.url)).stderr.strip()
    if proxy.listing:
        request, exchange = proxy.listing
        if secret is None:
            reason = next((why for why, pattern in TOLERATED.items() if re.search(pattern, expected)), None)
            assert reason, f"botocore says {expected}\nmetastore sends {request}"
            return f"only metastore accepts {reason}"
        assert request == expected, f"botocore sends {expected}\nmetastore sends {request}"
        assert exchange.is_signed(key_id=request.key_id, secret=secret, region=request.region), "wrong secret key"
        return "same request"
    if secret is None:
        assert re.search(r"[A-Z]_[A-Z]+|[a-z]_[a-z]+|\[.*\]|line \d+|region", error), f"no setting is named in: {error}"
        return "both reject"
    text = "\n".join([*(f"{name}={value}" for name, value in configuration.variables.items()),
                      *configuration.files.values()])
    for message, setting in UNSUPPORTED.items():
        if message in error and re.search(setting, text, re.IGNORECASE):
            return f"rejected by name: {message}"
    raise AssertionError(f"botocore sends {expected}\nmetastore says {error}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("cases", type=int)
    parser.add_argument("seed", type=int)
    options = parser.parse_args()
    outcomes = collections.Counter()
    with contextlib.ExitStack() as stack:
        stack.enter_context(contextlib.chdir(stack.enter_context(tempfile.TemporaryDirectory())))
        stack.enter_context(unittest.mock.patch.object(botocore.httpsession.URLLib3Session, "send", send_for_botocore))
        os.mkdir(".aws")
        proxy = Proxy(stack)
        for count, seed in enumerate(range(options.seed, options.seed + options.cases), 1):
            configuration = Generator(seed, proxy.url).generate()
            try:
                outcomes[compare(configuration, options.program, proxy)] += 1
            except AssertionError as error:
                outcomes["FAILED"] += 1
                print(f"FAILED: make test-aws AWS_CASES=1 SEED={seed}\n{error}")
                if options.cases == 1:
                    print(configuration.variables, *(f"--- {name}\n{text}" for name, text in
                                                     configuration.saved_files.items()), sep="\n")
            if count % 250 == 0:
                print(f"{count} of {options.cases} configurations", flush=True)
    print(f"botocore {botocore.__version__}", *(f"{count:6} {name}" for name, count in outcomes.most_common()), sep="\n")
    # The test would prove nothing if most configurations were rejected.
    return "FAILED" in outcomes or (options.cases >= 100 and outcomes["same request"] < options.cases / 2)


if __name__ == "__main__":
    raise SystemExit(main())
