"""An HTTP proxy that injects a failure into the first transaction. It does not support streams."""
import contextlib
import http.client
import http.server
import threading


@contextlib.contextmanager
def proxy(node, forward, response):
    """Yields the address of a proxy for the node.

    The first transaction reaches the node only if `forward` is true. The client receives `response`
    instead of the node's response, or a closed connection if `response` is None.
    """
    injected = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            inject = self.path.endswith("/txn") and not injected.is_set()
            if self.path.endswith("/watch"):
                body = None
            elif forward or not inject:
                with contextlib.closing(http.client.HTTPConnection(node.url)) as connection:
                    connection.request("POST", self.path, body)
                    body = connection.getresponse().read()
            if inject:
                injected.set()
                body = response
            if body is None:
                self.close_connection = True
            else:
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
