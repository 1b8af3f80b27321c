"""A MinIO server for each test, and a proxy that injects faults in front of it."""
import contextlib
import hashlib
import http.client
import http.server
import os
import re
import subprocess
import threading

from archive_fixture import ArchiveCase
from fixture import free_ports, until

KEY_ID, SECRET = "operator", "operator-secret"


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request to the proxy. If nothing is sent, the client sees a closed connection."""
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with contextlib.suppress(ConnectionError):
            self.server.serve(self)
        self.close_connection = True

    do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_):
        pass

    def fetch(self):
        """Returns MinIO's status, body and headers."""
        with contextlib.closing(http.client.HTTPConnection(self.server.upstream)) as upstream:
            upstream.request(self.command, self.path, self.body, dict(self.headers))
            response = upstream.getresponse()
            return response.status, response.read(), response.getheaders()

    def reply(self, status, body, headers=(), missing_bytes=0):
        self.send_response_only(status)
        for name, value in (dict(headers) | {"Content-Length": len(body) + missing_bytes, "Connection": "close"}).items():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def forward(self):
        self.reply(*self.fetch())

    # ---- faults ----

    def hang(self):
        self.rfile.read()

    def throttle(self):
        self.reply(503, b"<Error><Code>SlowDown</Code><Message>Reduce your request rate</Message></Error>")

    def cut(self):
        status, body, headers = self.fetch()
        if body:
            self.reply(status, body[:len(body) // 2], headers, missing_bytes=1)

    def corrupt(self):
        if self.command == "PUT":
            self.body = bytes([self.body[0] ^ 1]) + self.body[1:]
        self.forward()


class S3Case(ArchiveCase):
    def setUp(self):
        super().setUp()
        self.minio, self.store = f"127.0.0.1:{free_ports(1)[0]}", "s3://bucket/prod"
        self.env = {name: value for name, value in self.env.items() if not name.startswith("AWS_")}
        self.env.update(HOME=self.dir, no_proxy="*", AWS_ENDPOINT_URL=f"http://{self.minio}", AWS_ACCESS_KEY_ID=KEY_ID,
                        AWS_SECRET_ACCESS_KEY=SECRET, AWS_EC2_METADATA_DISABLED="true")
        self.spawn(os.environ["MINIO"], "server", "--quiet", "--address", self.minio, self.backups,
                   MINIO_ROOT_USER=KEY_ID, MINIO_ROOT_PASSWORD=SECRET, MINIO_BROWSER="off", MINIO_UPDATE="off")
        until(lambda: self.s3("PUT", "bucket", check=False) is not None, "MinIO", 0.1)

    def s3(self, method, path, body=b"", service="s3", check=True):
        done = subprocess.run(["curl", "-fs", "-X", method, "--aws-sigv4", f"aws:amz:us-east-1:{service}", "--user",
                               f"{KEY_ID}:{SECRET}", "-H", f"x-amz-content-sha256: {hashlib.sha256(body).hexdigest()}",
                               "--data-binary", "@-", f"http://{self.minio}/{path}"],
                              input=body, capture_output=True, env=self.env, check=check)
        return done.stdout if done.returncode == 0 else None

    def stored(self):
        return re.findall("<Key>prod/(.*?)</Key>", self.s3("GET", "bucket").decode())

    def load(self, name):
        return self.s3("GET", f"bucket/prod/{name}")

    def save(self, name, data):
        self.s3("PUT", f"bucket/prod/{name}", data)

    def remove(self, name):
        self.s3("DELETE", f"bucket/prod/{name}")

    def listen(self, serve, tls=None):
        """Returns the URL of a server that calls serve(Exchange) for each request."""
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Exchange))
        server.serve, server.upstream = serve, self.minio
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        self.addCleanup(server.shutdown)
        return f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
