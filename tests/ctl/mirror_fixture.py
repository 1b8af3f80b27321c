"""A source and a standby, and functions that start and observe `metastorectl mirror`."""
import json
import re
import subprocess
import tempfile
import time

from fixture import CTL, ApiCase, Process, b64, until

# See common/kv/revision_jump.h.
REVISION_EPOCH_S = 1577836800
REVISIONS_PER_S = 64000


def revision_by_clock(ahead_s=0):
    """Returns the revision at which a cluster would continue if it were restored in ahead_s seconds."""
    return int((time.time() + ahead_s - REVISION_EPOCH_S) * REVISIONS_PER_S)


class MirrorCase(ApiCase):
    """self.node is the standby, and the default endpoint of commands."""

    def start_pair(self, *options, source=()):
        self.source, = self.start_cluster(1, *source)
        self.node, = self.start_cluster(1, *options)

    def start_beside_etcd(self, *options, source=()):
        self.start_etcd(f"--data-dir={tempfile.mkdtemp(dir=self.dir)}", *source)
        self.source = self.etcd
        self.node, = self.start_cluster(1, *options)
        self.wait_for_cluster_version(3, self.node.socket)

    def change_source(self, *lines):
        """Runs commands at the source, and returns the output of the last one."""
        return [self.at_source(*line.split()) for line in lines][-1]

    def compact_source(self):
        self.post(self.source, "kv/compaction", revision=self.at_source("put", "/compacted", ""), physical=True)

    def at_source(self, *args, **options):
        return self.raw("-e", self.source.url, *args, **options)

    def start_mirror(self, *args, source=None, program=()):
        """Starts a mirror. Its warnings and errors appear between its lines of output."""
        command = (CTL, "mirror", *args, "--from", source or self.source.url, *program)
        mirror = self.enterContext(Process(command, bufsize=0, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                           env=self.env, cwd=self.dir))
        self.addCleanup(mirror.kill)
        return mirror

    def expect(self, mirror, pattern):
        """Reads the mirror's output up to a matching line, and returns all lines that were read."""
        lines = []
        while not lines or not re.search(pattern, lines[-1]):
            lines.append(mirror.line())
            self.assertTrue(lines[-1], f"the mirror ended without printing {pattern}: {lines}")
        return "\n".join(lines)

    def follow(self, *args, **options):
        mirror = self.start_mirror(*args, **options)
        mirror.startup = self.expect(mirror, "^state following")
        return mirror

    def once(self, *args, source=None, **options):
        return self.ctl("mirror", "--once", "--from", source or self.source.url, *args, **options)

    def standby(self):
        return self.status()["node"].get("standby")

    def count_copied(self, key, end):
        """Counts the keys of a standby as its mirror does, even while the copy is incomplete."""
        fields = {"key": b64(key), "range_end": b64(end), "count_only": True}
        return int(json.loads(self.execute("curl", "-fsS", "--noproxy", "*", f"{self.node.url}/v3/kv/range", "-d",
                                           json.dumps(fields), "-Hmetastore-partial: true")).get("count", 0))

    def wait_for(self, revision):
        until(lambda: (state := self.standby()) and state["source_revision"] >= int(revision)
              and not state["inconsistent"])

    def keys(self, url, *options):
        return self.json("-e", url, *options, "list")

    def assert_mirrored(self):
        self.assertEqual(self.keys(self.node.url), self.keys(self.source.url))

    def post(self, node, path, **fields):
        return json.loads(self.execute("curl", "-fsS", "--noproxy", "*", f"{node.url}/v3/{path}", "-d", "@-",
                                       stdin=json.dumps(fields)))
