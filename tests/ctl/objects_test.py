"""Tests how metastorectl shows the objects of Kubernetes. tests/kubernetes/objects.py has real ones."""
import os

from fixture import NodeCase


def field(number, *parts):
    body = b"".join(part if isinstance(part, bytes) else part.encode() for part in parts)
    return bytes([number << 3 | 2, len(body)]) + body


METADATA = field(1, field(1, "web\x1b[2J"), field(3, "shop"), field(9, b"\x08\x3c"),
                 field(11, field(1, "app"), field(2, "web")), field(13, field(1, "Job"), field(3, "j"), field(4, "u")))
POD = b"k8s\0" + field(1, field(1, "v1"), field(2, "Pod")) + field(
    2, METADATA, field(2, field(1, "x" * 40), field(2, ""), b"\x18\x00", field(4, "a\nb"), field(5, b"\xff\x00")))
SUMMARY = r"Pod shop/web\x1b[2J, deletion at 1970-01-01T00:01:00Z, owned by Job/j, app=web"
DESCRIPTION = rf"""apiVersion: v1
kind: Pod
metadata:
  name: web\x1b[2J
  namespace: shop
  deletionTimestamp: 1970-01-01T00:01:00Z
  labels:
    app: web
  ownerReferences:
    - Job/j (uid u)
2:
  1: {"x" * 40}
  2: ""
  3: 0
  4: |-
    a
    b
  5: (2 bytes) ff 00
"""


class Objects(NodeCase):
    def test_an_object_is_described_for_people_and_raw_for_programs(self):
        self.ctl("put", "/pod", stdin=POD)
        self.assertEqual(self.on_terminal("get", "/pod").replace("\r\n", "\n"), DESCRIPTION)
        self.assertEqual(self.ctl("get", "/pod", "-otable"), DESCRIPTION)
        self.assertEqual(os.fsencode(self.ctl("get", "/pod", "-oraw")), POD)
        self.assertEqual(os.fsencode(self.ctl("get", "/pod")), POD + b"\n")
        self.assertIn(SUMMARY, self.ctl("list"))
        self.ctl("del", "/pod")
        self.assertIn(SUMMARY, self.ctl("history", "/pod"))
        self.assertIn(SUMMARY, self.ctl("undo", "3", "/", "--dry-run"))

    def test_a_change_at_the_end_of_binary_data_shows(self):
        texts = set()
        for last in b"ab":
            self.ctl("put", "/secret", stdin=b"k8s\0" + field(2, field(2, b"\xff" * 50 + bytes([last]))))
            texts.add(self.ctl("get", "/secret", "-otable"))
        self.assertEqual(len(texts), 2)

    def test_an_encrypted_value_says_so_and_a_malformed_one_is_shown_as_bytes(self):
        self.ctl("put", "/secret", stdin=b"k8s:enc:kms:v2:vault:\xff")
        self.assertEqual(self.ctl("get", "/secret", "-otable"), "encrypted by Kubernetes with kms v2, plugin vault\n")
        self.ctl("put", "/cut", stdin=POD[:-1])
        self.assertTrue(self.on_terminal("get", "/cut").startswith(r'"k8s\x00'))
