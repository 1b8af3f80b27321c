"""Checks that check_text.py reports each kind of violation, in a tree that has no .git directory."""
import os
import pathlib
import subprocess
import tempfile
import unittest

PROGRAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "check_text.py")
RULES = """
gizmos?  widget
allow  raftd/*              gizmo protocol
allow  tests/lint/retired-words  .+
"""

HEADER = """
/* Has a comment. */
int first(void);
int shares_a_comment(void);

/* ---- a divider ---- */
const char *
follows_a_divider(int a,
                  int b);

extern int counter; /* A trailing comment. */
static inline int follows_a_trailing_comment(void)
{
    return first();
}

/*
 * Has a comment.
 */
__attribute__((format(printf, 1, 2))) void print(const char *format, ...);

typedef void callback(int value);
#define MACRO(x) \\
void expanded(x);
int first(void);
"""


class CheckText(unittest.TestCase):
    def violations(self, files):
        with tempfile.TemporaryDirectory() as root:
            for name, text in (files | {"tests/lint/retired-words": RULES}).items():
                path = pathlib.Path(root, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
            result = subprocess.run([PROGRAM], cwd=root, capture_output=True, text=True, check=False)
        self.assertEqual((result.returncode, result.stderr), (int(bool(result.stdout)), ""))
        return result.stdout.splitlines()

    def locations(self, files):
        return [line.split(": ")[0] for line in self.violations(files)]

    def test_retired_words_match_whole_words_in_any_case(self):
        self.assertEqual(self.violations({"apid/a.c": "gizmology\nMAX_GIZMOS_LEFT\n"}),
                         ['apid/a.c:2: "GIZMOS" is a retired word; use: widget'])

    def test_file_names_are_checked(self):
        self.assertEqual(self.locations({"apid/gizmo/a.c": ""}), ["apid/gizmo/a.c:1"])

    def test_exemption_covers_only_its_text_and_files(self):
        text = "gizmo protocol\ngizmo\n"
        self.assertEqual(self.locations({"apid/a.c": text, "raftd/a.c": text}),
                         ["apid/a.c:1", "apid/a.c:2", "raftd/a.c:2"])

    def test_build_output_is_ignored(self):
        self.assertEqual(self.violations({"build/a.c": "gizmo", "data/1/log": "gizmo"}), [])

    def test_production_functions_need_their_own_comments(self):
        self.assertEqual([line.split()[1] for line in self.violations({"apid/a.h": HEADER, "tests/a.h": HEADER})],
                         ["shares_a_comment()", "follows_a_divider()", "follows_a_trailing_comment()"])

    def test_links_need_an_existing_file_and_heading(self):
        links = "[a](../README.md#how-to-build)\n[b](https://example.org/b)\n[c](c.md)\n[d](../README.md#d)\n"
        self.assertEqual(self.locations({"README.md": "# How to `build`\n", "apid/README.md": links}),
                         ["apid/README.md:3", "apid/README.md:4"])

    def test_every_alert_links_to_a_section(self):
        rules = ("- alert: Linked\n  runbook_url: README.md#help\n"
                 "- alert: Unlinked\n  expr: up\n"
                 "- alert: Broken\n  runbook_url: README.md#other\n")
        self.assertEqual(self.locations({"README.md": "# Help\n", "deploy/alerts.yaml": rules}),
                         ["deploy/alerts.yaml:3", "deploy/alerts.yaml:5"])

    def test_quoted_paths_must_exist(self):
        readme = "`apid/http/a.c` `http/a.c` `apid/http/` `*_test.c`\n`raftd/a.c`\n`apid/rest/`\n"
        self.assertEqual(self.locations({"README.md": readme, "apid/http/a.c": "/* See a.c and b.h. */"}),
                         ["README.md:2", "README.md:3", "apid/http/a.c:1"])
