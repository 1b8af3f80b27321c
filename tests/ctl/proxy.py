"""A way to a node on which the first transaction goes wrong. It carries no streams."""
import contextlib
import http.client
import http.server
import threading


@contextlib.contextmanager
def proxy(node, carries_out, answer):
    """Yields its address. answer stands for the node's; None: the connection breaks instead."""
    has_struck = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            strikes = self.path.endswith("/txn") and not has_struck.is_set()
            if self.path.endswith("/watch"):
                body = None
            elif carries_out or not strikes:
                with contextlib.closing(http.client.HTTPConnection(node.url)) as connection:
                    connection.request("POST", self.path, body)
                    body = connection.getresponse().read()
            if strikes:
                has_struck.set()
                body = answer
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
