"""Tests the conditional REST requests on a prefix."""
import contextlib
import json

from fixture import STORAGES, ApiCase, b64

LIST = "/acl/?prefix=true"


class Prefix(ApiCase):
    def tag(self, query=""):
        response = self.open("GET", LIST + query)
        with contextlib.closing(response.connection):
            return response.getheader("ETag")

    def patch(self, tag=None, status=200, **keys):
        headers = {"If-Match": tag} if tag else {}
        return json.loads(self.send("PATCH", "/acl/", json.dumps(keys), status=status, **headers)).get("revision")

    def compact(self):
        self.send("PUT", "/other", "v")
        self.call("kv/compaction", revision=self.call("kv/put", key="eA==")["header"]["revision"])

    def start(self, *options):
        self.node, = self.start_cluster(1, *options)
        self.wait_for_cluster_version(5, self.node)

    def test_every_kind_of_tag_notices_every_kind_of_change(self):
        changes = [{"a": None}, {"c": None}, {"b": "new"}, {"d": "new"}, {"a": None, "d": "new"}]
        for storage in STORAGES:
            self.start(*storage)
            for change in changes:
                revision = self.patch(a="1", b="2", c="3", d=None)
                tags = self.tag(), self.tag("&limit=1"), self.tag("&after=/acl/b"), f'"{revision}"'
                self.send("PUT", "/other", "v")
                for tag in tags:
                    self.patch(tag, absent=None)
                self.patch(**change)
                for tag in tags:
                    self.patch(tag, 412, a="lost update")
                    self.send("DELETE", LIST, status=412, **{"If-Match": tag})
            self.send("DELETE", LIST, **{"If-Match": self.tag()})
            empty = self.tag()
            self.patch(empty, a="1")
            self.patch(empty, 412, a="2")

    def test_counting_a_large_prefix_does_not_exceed_the_limit_on_scans(self):
        self.start("--max-txn-ops=10000")
        for first in range(0, 170000, 10000):
            self.call("kv/txn", success=[{"request_put": {"key": b64(f"/acl/{key}")}} for key in range(first, first + 10000)])
        revision = self.patch(self.tag(), a="1")
        self.send("DELETE", LIST, **{"If-Match": f'"{revision}"'})

    def test_a_compaction_hides_no_deletion_from_a_listing_and_breaks_no_revision(self):
        for storage in STORAGES:
            self.start(*storage)
            revision = self.patch(a="1", b="2", c="3")
            complete, page = self.tag(), self.tag("&limit=1")
            self.compact()
            for tag in complete, f'"{revision}"':
                self.patch(tag, absent=None)
            self.patch(a=None)
            self.patch(f'"{revision}"', 412, a="1")
            self.compact()
            for tag in complete, page:
                self.patch(tag, 412, a="1")

    def test_a_listing_is_conditional(self):
        self.start()
        self.patch(a="1", b="2")
        tag = self.tag()
        self.send("PUT", "/other", "v")
        self.send("GET", LIST, status=304, **{"If-None-Match": f"W/{tag}"})
        self.send("GET", LIST, status=200, **{"If-Match": tag})
        self.send("PUT", "/acl/a", "v", status=400, **{"If-Match": tag})
        self.patch(a=None)
        self.send("GET", LIST, status=200, **{"If-None-Match": tag})
        self.send("GET", LIST, status=412, **{"If-Match": tag})
        for malformed in '"', '""', '"-"', '"1-"', '"-1"', '"1-2-3"', '"1-pages"', '"1-1':
            self.patch(malformed, 400, a="1")

    def test_a_cluster_that_can_still_be_rolled_back_accepts_only_a_revision(self):
        self.node, = self.start_cluster(1, "--max-cluster-version=4")
        revision = self.patch(a="1")
        self.patch(self.tag(), 501, a="2")
        self.patch(f'"{revision}"', a="2")
        self.patch(f'"{revision}"', 412, a="3")
