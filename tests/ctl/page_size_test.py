"""Moves a node's data to and from an imitated kernel with pages of 64 KiB."""
import os
import pathlib
import struct
import unittest

from fixture import NODE, STORAGES, Case, as_export

LIBRARY = os.path.join(os.path.dirname(NODE), "tests/ctl/large_pages.so")
LMDB_PAGE_SIZE_AT = 40


@unittest.skipIf(os.environ.get("SAN"), "runs only without sanitizers")
class PageSize(Case):
    def test_data_moves_between_page_sizes(self):
        for options in STORAGES:
            self.env["LD_PRELOAD"] = LIBRARY
            node, = self.start_cluster(1, *options)
            self.assertEqual(self.execute("python3", "-c", "import mmap; print(mmap.PAGESIZE)"), "65536\n")
            for number, library in enumerate(["", LIBRARY]):
                # The values are more than a ring holds.
                self.ctl("import", stdin=as_export((f"/{number}/{i}", f"{i:04}" * 10 * i) for i in range(500)))
                before = self.json("export")
                self.assertEqual(node.stop(), 0)
                self.env["LD_PRELOAD"] = library
                node = self.restart(node)
                self.assertTrue(self.json("export") == before)

    def test_the_memory_engine_keeps_small_pages(self):
        self.env["LD_PRELOAD"] = LIBRARY
        self.start_cluster(1)
        self.ctl("put", "/k", "v")
        with next(pathlib.Path(self.dir).rglob("data.mdb")).open("rb") as file:
            self.assertEqual(struct.unpack_from("I", file.read(64), LMDB_PAGE_SIZE_AT), (4096,))
