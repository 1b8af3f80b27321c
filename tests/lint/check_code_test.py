"""Checks that check_code.py reports each retired style, and accepts the others."""
import textwrap
import unittest

import check_code

REJECTED = [
    "rc = rc == MS_OK ? step() : rc;",
    "return rc == MS_OK && is_due\n    ? step()\n    : rc;",
    "return status != MS_OK ? status : step();",
    "if (is_due && rc == MS_OK) {\n    prepare();\n    rc = step();\n}",
    "for (i = 0; i < n && rc == MS_OK; i++) {\n}",
    "rc = step();\nif (rc != MS_OK) {\n    return rc;\n}",
    "rc = step();\nif (rc != MS_OK) {\n    goto out;\n}",
    "MS_TRY_GOTO(out, first());\nMS_TRY(second());",
    "ms_le_put_u64(dst + 8, id);",
    "id = ms_be_get_u32(start(data) + OFFSET_ID);",
    'say("member %" PRIu64 " is down", id);',
    'say("the log of learner "\n    "%ju", id);',
    'ms_log(MS_LOG_INFO, "lost", MS_F_U64("peer", id));',
    "toast(`Node ${member.id} is down`);",
]
ACCEPTED = [
    'say("member %s is at %" PRIu64, MS_MEMBER(id), index);',
    "toast(`Node ${nameOf(id)} is down`);",
    "MS_TRY(first());\nMS_TRY_GOTO(out, second());",
    "rc = step();\nif (rc != MS_OK) {\n    undo();\n    return rc;\n}",
    "/* rc = rc == MS_OK ? step() : rc; */",
    "ms_le_put_u64(dst + 8 * i, id + 1);",
]


def violations(statements):
    return list(check_code.check("int f(void)\n{\n" + textwrap.indent(statements, "    ") + "\nout:\n}\n"))


class Styles(unittest.TestCase):
    def test_each_example(self):
        for statements in REJECTED + ACCEPTED:
            with self.subTest(statements):
                self.assertEqual(len(violations(statements)), statements in REJECTED)


if __name__ == "__main__":
    unittest.main()
