"""Serves S3 requests in a test, and computes their signatures independently of the product."""
import contextlib
import hashlib
import hmac
import http.client
import http.server
import ssl
import threading
import urllib.parse

KEY_ID, SECRET = "operator", "operator-secret"
TWO_PARTS = 120  # The argument of fill() for a backup that is uploaded in two parts.


def authorization(method, target, headers, body, key_id=KEY_ID, secret=SECRET, region="us-east-1", service="s3"):
    """Returns the Authorization header that signs all of `headers`, whose names are lowercase."""
    url, names = urllib.parse.urlsplit(target), sorted(headers)
    query = urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(url.query, True)), quote_via=urllib.parse.quote)
    request = [method, urllib.parse.quote(urllib.parse.unquote(url.path)), query,
               *(f"{name}:{headers[name]}" for name in names), "", ";".join(names), hashlib.sha256(body).hexdigest()]
    scope = [headers["x-amz-date"][:8], region, service, "aws4_request"]
    text = ["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope),
            hashlib.sha256("\n".join(request).encode()).hexdigest()]
    key = f"AWS4{secret}".encode()
    for step in *scope, "\n".join(text):
        key = hmac.digest(key, step.encode(), "sha256")
    return f"{text[0]} Credential={key_id}/{text[2]}, SignedHeaders={';'.join(names)}, Signature={key.hex()}"


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request to a test's server. If nothing is sent, the client sees a closed connection."""
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            self.server.serve(self)
        self.close_connection = True

    do_PUT = do_POST = do_DELETE = do_CONNECT = do_GET

    def log_message(self, *_):
        pass

    def is_signed(self, **signer):
        headers = {name.lower(): value for name, value in self.headers.items() if name.lower().startswith(
            ("host", "x-amz-", "content-md5", "content-type", "if-", "range"))}
        return self.headers["Authorization"] == authorization(self.command, self.path, headers, self.body, **signer)

    def fetch(self):
        """Returns the upstream server's status, body and headers."""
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


def listen(case, serve, tls=None, upstream=None):
    """Returns the URL of a server that calls serve(Exchange) for each request, until the test ends."""
    server = case.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Exchange))
    server.serve, server.upstream = serve, upstream
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    case.addCleanup(server.shutdown)
    return f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
