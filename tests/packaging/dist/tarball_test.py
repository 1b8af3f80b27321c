"""Runs the tarball in a minimal system, whose root directory SYSTEM_ROOT names."""
import json
import os
import re
from pathlib import Path

from container import ENGINES, ContainerTest, dist_file, prepare_namespaces, request, run
from minio_server import CREDENTIALS, URL, MinioServer

HOME = "/opt/any directory"
GLIBC = r"/(ld-linux.*|libgcc_s\.so\.1|libc\.so\.6|libm\.so\.6|libpthread\.so\.0|libresolv\.so\.2)$"


class TarballTest(ContainerTest):
    root = Path(os.environ["SYSTEM_ROOT"])
    settings = {"Env": ["PATH=/usr/local/bin:/usr/bin"], "WorkingDir": "/srv"}

    @classmethod
    def setUpClass(cls):
        prepare_namespaces()
        home = cls.root / HOME[1:]
        home.mkdir()
        run("tar", "-xf", dist_file("*.tar.gz"), "--strip-components=1", "-C", home)
        for path in ("bin/metastore", "bin/metastorectl", "lib/metastore/etcd"):
            (cls.root / "usr/local/bin" / Path(path).name).symlink_to(f"{HOME}/{path}")

    def test_backup_and_restore_through_s3(self):
        volume = self.make_volume("srv")
        server = MinioServer(volume / "minio", "127.0.0.1")
        self.addCleanup(server.stop)
        variables = CREDENTIALS | {"AWS_ENDPOINT_URL": server.endpoint, "AWS_CA_BUNDLE": "/srv/minio/public.crt"}
        self.settings = self.settings | {"Env": [*self.settings["Env"], *map("=".join, variables.items())]}
        options = {"uid": 4242, "volumes": {"/srv": volume}}
        container = self.start("metastore", **options).wait_until_ready()
        request("/key", b"saved", "PUT")
        container.wait_for("MinIO is ready", server.is_ready)
        self.assertEqual(container.stop(), 0)

        container = self.start("metastore", f"--backup-dir={URL}", **options).wait_until_ready()
        container.wait_for("there is a backup", lambda: json.loads(
            container.execute("metastorectl", "backup", "list", URL, "--json"))["restorable"])
        container.execute("metastorectl", "restore", URL, "--data-dir=restored")
        self.assertEqual(container.stop(), 0)

        self.start("metastore", "--data-dir=restored", **options).wait_until_ready()
        self.assertEqual(request("/key"), b"saved")

    def test_lifecycle_through_links(self):
        for engine in ENGINES:
            with self.variant(engine=engine):
                options = {"uid": 4242, "shm": "1g", "volumes": {"/srv": self.make_volume(engine)}}
                container = self.check_lifecycle(lambda: self.start("metastore", "--storage", engine, **options))
                self.assertEqual(container.execute("metastorectl", "get", "/first"), "1\n")
                self.assertIn("etcd Version", container.execute("etcd", "--version"))

                # Even a minimal system has some of the libraries, but only its glibc and libgcc may be used.
                maps = "".join(Path(f"/proc/{pid}/maps").read_text() for pid in container.workers().values())
                libraries = set(re.findall(r" (/.*\.so[.\d]*)$", maps, re.MULTILINE))
                self.assertEqual([path for path in libraries if HOME not in path and not re.search(GLIBC, path)], [])
                self.assertEqual(any("librocksdb" in path for path in libraries), engine == "rocksdb")
                self.assertEqual(container.stop(), 0)
