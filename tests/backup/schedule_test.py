"""Tests of scheduled backups with a bucket that rejects some requests or hangs."""
import os

from backup_fixture import FAILURES
from fixture import until
from s3_exchange import Exchange
from s3_fixture import S3Case


class Schedule(S3Case):
    def deny(self, is_denied):
        self.env["AWS_ENDPOINT_URL"] = self.listen(
            lambda exchange: exchange.reply(403, b"<Error><Code>AccessDenied</Code></Error>")
            if is_denied(exchange) else exchange.forward())

    def test_a_backup_that_cannot_be_verified_is_deleted(self):
        self.deny(lambda exchange: exchange.command == "GET" and exchange.path.endswith(".backup"))
        self.node, = self.start_cluster(1, f"--backup-dir={self.store}", "--backup-interval=1s")
        until(lambda: self.metric(FAILURES) >= 3)
        self.assertLessEqual(len(self.stored()), 1)

    def test_retries_end_if_it_cannot_be_deleted_either(self):
        self.deny(lambda exchange: exchange.command != "PUT" and exchange.path.endswith(".backup"))
        self.node, = self.start_cluster(1, f"--backup-dir={self.store}")
        self.wait_for_failure("waiting for the next interval")
        self.assertEqual(len(self.stored()), 2)

    def test_a_protected_backup_does_not_protect_the_later_ones(self):
        self.deny(lambda exchange: exchange.command == "DELETE" and "-00000001-" in exchange.path)
        self.start("--backup-interval=1s", "--backup-keep=1", "--backup-archive-interval=0")
        until(lambda: self.metric(FAILURES) >= 4)
        self.assertLessEqual(len(self.stored()), 3)

    def test_a_backup_that_becomes_unreadable_is_replaced(self):
        denied = ()
        self.deny(lambda exchange: exchange.path.endswith(denied))
        self.start()
        denied = (self.stored()[-1],)
        self.wait_for_failure("a new full backup is needed")
        until(lambda: self.stored()[-1] not in denied)

    def test_a_hanging_bucket_does_not_prevent_a_stop(self):
        behavior = Exchange.forward
        self.env["AWS_ENDPOINT_URL"] = self.listen(lambda exchange: behavior(exchange))
        self.start()
        behavior = Exchange.hang
        self.put("k")
        self.assertEqual(self.node.stop(), 0)
        self.assertIn(b"stopping without archiving", os.pread(self.node.log.fileno(), 1 << 20, 0))
