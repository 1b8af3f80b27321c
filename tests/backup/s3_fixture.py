"""A real S3 server for each test, and a proxy that injects faults in front of it."""
import base64
import contextlib
import hashlib
import http.client
import os
import re
import time

from archive_fixture import ArchiveCase
from fixture import TIMEOUT_S, free_ports, until
from s3_exchange import KEY_ID, SECRET, authorization, listen

SERVER = os.environ.get("S3_SERVER", "minio")


class S3Case(ArchiveCase):
    def setUp(self):
        super().setUp()
        self.address, self.store = f"127.0.0.1:{free_ports(1)[0]}", "s3://bucket/prod"
        self.env = {name: value for name, value in self.env.items() if not name.startswith("AWS_")}
        self.env.update(HOME=self.dir, no_proxy="*", AWS_ENDPOINT_URL=f"http://{self.address}", AWS_ACCESS_KEY_ID=KEY_ID,
                        AWS_SECRET_ACCESS_KEY=SECRET, AWS_EC2_METADATA_DISABLED="true")
        getattr(self, f"start_{SERVER}")(os.environ[SERVER.upper()])
        until(self.is_writable, SERVER, 0.1)

    def start_minio(self, program):
        self.spawn(program, "server", "--quiet", "--address", self.address, self.backups,
                   MINIO_ROOT_USER=KEY_ID, MINIO_ROOT_PASSWORD=SECRET, MINIO_BROWSER="off", MINIO_UPDATE="off",
                   MINIO_KMS_SECRET_KEY="backups:" + base64.b64encode(os.urandom(32)).decode())

    def start_seaweedfs(self, program):
        """The server takes its credentials from the AWS variables."""
        names = ["s3.port.grpc", *(f"{part}.port{kind}" for part in ("master", "volume", "filer") for kind in ("", ".grpc"))]
        ports = dict(zip(names, free_ports(len(names))))
        for name, port in ports.items():  # No option moves these sockets.
            self.addCleanup(self.path(f"/tmp/seaweedfs-{name.partition('.')[0]}-grpc-{port}.sock").unlink, missing_ok=True)
        self.spawn(program, "-logtostderr", "server", f"-dir={self.backups}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3",
                   f"-s3.port={self.address.partition(':')[2]}", "-s3.port.iceberg=0", "-master.telemetry=false",
                   "-master.raftHashicorp", "-master.electionTimeout=1s", "-master.volumeSizeLimitMB=256",
                   "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
                   *(f"-{name}={port}" for name, port in ports.items()))

    def start_rclone(self, program):
        self.spawn(program, "serve", "s3", f"--addr={self.address}", f"--auth-key={KEY_ID},{SECRET}", self.backups)

    def is_writable(self):
        with contextlib.suppress(ConnectionError):
            self.s3("PUT", "bucket", check=False)
            return self.s3("PUT", "bucket/ready", b"x", check=False) is not None
        return False

    def s3(self, method, path, body=b"", service="s3", check=True):
        """Returns the body of a successful response, or else None. Stores the headers in self.s3_headers."""
        headers = {"host": self.address, "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
                   "x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())}
        if service == "sts":
            headers["content-type"] = "application/x-www-form-urlencoded"
        headers["authorization"] = authorization(method, f"/{path}", headers, body, service=service)
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)) as connection:
            connection.request(method, f"/{path}", body, headers)
            response = connection.getresponse()
            content, self.s3_headers = response.read(), response.headers
        self.assertTrue(response.status < 300 or not check, content[:500])
        return content if response.status < 300 else None

    def stored(self):
        return sorted(re.findall("<Key>prod/(.*?)</Key>", self.s3("GET", "bucket").decode()))

    def load(self, name):
        return self.s3("GET", f"bucket/prod/{name}")

    def save(self, name, data):
        self.s3("PUT", f"bucket/prod/{name}", data)

    def remove(self, name):
        self.s3("DELETE", f"bucket/prod/{name}")

    def listen(self, serve, tls=None):
        """Returns the URL of a server that calls serve(Exchange) for each request."""
        return listen(self, serve, tls, self.address)
