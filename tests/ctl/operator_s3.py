"""The bucket of the random operator: an S3 server, behind a proxy that knows every object and can spoil it."""
import collections
import contextlib
import re
import threading
import urllib.parse

from s3_fixture import S3Case

NAME = re.compile(r"(?:archive/)?metastore-(\w+-[\w.]+)-(\d+)-(\w+)-i(\d+)-r(\d+)\.(backup|log)$")
ERRORS = {"archived": b"InvalidObjectState", "denied": b"AccessDenied"}

File = collections.namedtuple("File", "name series sequence time index revision is_backup")


def parse(path):
    match = NAME.search(urllib.parse.unquote(path))
    return match and File(match[0], match[1], int(match[2]), match[3], int(match[4]), int(match[5]),
                          match[6] == "backup")


def ranges(files, series):
    """Yields the first and the last revision that each backup of a series leads to, if spoiled files are left out."""
    usable = sorted((file for file, fault in files.items() if file.series == series and not fault),
                    key=lambda file: file.sequence)
    for backup in (file for file in usable if file.is_backup):
        last = backup
        for file in usable:
            if not file.is_backup and file.sequence <= last.index + 1 <= file.index:
                last = file
        yield backup.revision, last.revision


class Bucket(S3Case):
    """A fault is None, "archived", "denied", "corrupt" or "retired key". A listing shows only "archived"."""

    def setUp(self):
        super().setUp()
        self.lock, self.is_down = threading.Lock(), False
        self.files, self.frozen_files = {}, {}  # File -> fault
        self.uploaded = []
        self.url = self.listen(lambda exchange: self.relay(exchange, self.files, self.is_down))
        self.frozen_url = self.listen(lambda exchange: self.relay(exchange, self.frozen_files, False))

    def relay(self, exchange, files, is_down):
        def relist(match):
            listed = parse(re.search("<Key>(.*?)</Key>", match[0])[1])
            if listed and listed not in files:
                return ""
            return match[0].replace(">STANDARD<", ">GLACIER<") if files.get(listed) == "archived" else match[0]

        path, _, query = exchange.path.partition("?")
        file, method = parse(path), exchange.command
        with self.lock:
            fault = "denied" if is_down else method == "GET" and files.get(file)
            if fault in ERRORS:
                return exchange.reply(403, b"<Error><Code>%s</Code></Error>" % ERRORS[fault])
            if method == "GET" and file and file not in files:
                return exchange.reply(404, b"<Error><Code>NoSuchKey</Code></Error>")
            if method == "DELETE" and not query:
                files.pop(file, None)
                if file in self.frozen_files:
                    return exchange.reply(204, b"")
            status, body, headers = exchange.fetch()
            if status == 200 and file and method == ("POST" if "uploadId" in query else "PUT"):
                files[file] = None
                self.uploaded.append(file)
            elif fault == "corrupt":
                body = body[:-1] + bytes([body[-1] ^ 1])
            elif b"<ListBucketResult" in body:
                body = re.sub("<Contents>.*?</Contents>", relist, body.decode(), flags=re.S).encode()
        return exchange.reply(status, body, headers)

    def current(self):
        with self.lock:
            return dict(self.files)

    def spoil(self, files, fault):
        """Gives files a fault, or deletes them if it is "deleted"."""
        for file in files:
            with self.lock:
                if file in self.files and fault == "deleted":
                    self.remove(file.name)
                    del self.files[file]
                elif file in self.files:
                    self.files[file] = self.files[file] or fault

    @contextlib.contextmanager
    def frozen(self):
        """Keeps the present files at frozen_url, so that a claim can be checked while the nodes add and delete."""
        with self.lock:
            self.frozen_files = dict(self.files)
        yield self.frozen_files
        with self.lock:
            deleted, self.frozen_files = self.frozen_files.keys() - self.files.keys(), {}
        for file in deleted:
            self.remove(file.name)
