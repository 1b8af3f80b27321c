"""A gRPC proxy that injects a failure into one call. It forwards HTTP/2 frames without decoding them."""
import contextlib
import ctypes
import select
import socket
import socketserver
import threading

PREFACE_BYTES, FRAME_HEADER_BYTES = 24, 9
DATA, HEADERS = 0, 1
END_STREAM, END_HEADERS = 1, 4


def encoded_path(path):
    """Returns the bytes by which a request's headers show its path, as libnghttp2 compresses it."""
    class Header(ctypes.Structure):
        _fields_ = [("name", ctypes.c_char_p), ("value", ctypes.c_char_p), ("name_bytes", ctypes.c_size_t),
                    ("value_bytes", ctypes.c_size_t), ("flags", ctypes.c_uint8)]

    library, deflater, out = ctypes.CDLL("libnghttp2.so.14"), ctypes.c_void_p(), ctypes.create_string_buffer(256)
    library.nghttp2_hd_deflate_new(ctypes.byref(deflater), ctypes.c_size_t(4096))
    length = library.nghttp2_hd_deflate_hd(deflater, out, ctypes.c_size_t(len(out)),
                                           ctypes.byref(Header(b":path", path.encode(), 5, len(path))),
                                           ctypes.c_size_t(1))
    library.nghttp2_hd_deflate_del(deflater)
    return out.raw[1:length]


def receive(connection, length):
    data = b""
    while len(data) < length:
        if not (more := connection.recv(length - len(data))):
            raise ConnectionResetError
        data += more
    return data


def final_headers(stream, fields):
    block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
                     for name, value in fields.items())
    return len(block).to_bytes(3, "big") + bytes([HEADERS, END_STREAM | END_HEADERS]) + stream + block


def grpc_error(code, message):
    return {":status": "200", "grpc-status": str(code), "grpc-message": message}


@contextlib.contextmanager
def proxy(node, forward, response, method="/etcdserverpb.KV/Txn", skip=0, on_call=lambda: None):
    """Yields the address of a proxy for the node.

    After `skip` calls of the method, the next one reaches the node only if `forward` is true. The
    client receives the headers in `response` instead of the node's response, unless `response` is
    None. The proxy then closes the connection. If `skip` is None, no call fails.

    Each call of the method waits until `on_call` has returned.
    """
    path, calls = encoded_path(method), iter(range(1 << 30))

    def relay(client, server):
        """Forwards frames until the failure is due, and returns the stream of the failing call."""
        failing = None
        server.sendall(receive(client, PREFACE_BYTES))
        while True:
            sender = select.select([client, server], [], [])[0][0]
            header = receive(sender, FRAME_HEADER_BYTES)
            payload, stream = receive(sender, int.from_bytes(header[:3], "big")), header[5:]
            if sender is client and header[3] == HEADERS and path in payload:
                on_call()
                if next(calls) == skip:
                    failing = stream
                    if not forward:
                        return failing
            if sender is client or stream != failing:
                (server if sender is client else client).sendall(header + payload)
            elif header[3] in (DATA, HEADERS) and header[4] & END_STREAM:
                return failing

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(node.url.split(":")) as server, contextlib.suppress(ConnectionError):
                for connection in (self.request, server):
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                stream = relay(self.request, server)
                if response is not None:
                    self.request.sendall(final_headers(stream, response))
                # Closing a socket with unread data would reset the connection and lose the response.
                self.request.shutdown(socket.SHUT_WR)
                while self.request.recv(65536):
                    pass

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=[0.01]).start()
        try:
            yield f"127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()
