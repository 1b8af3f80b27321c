"""Tests of help texts, manual pages, shell completion and usage errors."""
import re
import shlex

from fixture import CTL, FAILED, DEAD_URL, NODE, UNAVAILABLE, USAGE, Case

DATA_COMMANDS = ["get k", "put k v", "del k", "list", "watch k", "history k", "txn", "lease grant 5", "lease keep-alive 1",
            "lease show 1", "lease list", "lease revoke 1", "lock k", "elect k", "elect k v", "export", "import",
            f"import --from {DEAD_URL}", "user add u:p", "user list", "role get r", "auth enable", "auth status",
            "deleted", "undo 2", "revert k --to-revision 1", "undelete k --to-revision 1"]


class Help(Case):
    def complete(self, *args):
        script = 'source <("$0" completion bash); COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); _metastore "$1" "${!#}"'
        return self.execute("bash", "-c", script + '; echo "${COMPREPLY[@]}"', CTL, *args).split()

    def manual(self, program):
        return self.ctl("manual", program).replace("\\&", "").replace("\\-", "-")

    def test_each_command_has_help_manual_and_completion(self):
        names = set(re.findall(r"^  ([a-z][a-z-]+) ", self.ctl("--help"), re.M))
        self.assertLessEqual({line.split()[0] for line in DATA_COMMANDS} | {"status", "restore"}, names)
        self.assertEqual(set(self.complete("metastorectl", "")), names | {"help"})
        manual = self.manual("metastorectl")
        for name in names:
            text = self.ctl(name, "--help")
            self.assertTrue(text.startswith(f"usage: metastorectl {name}"), text)
            for word in [f".B {name}", *re.findall(r"--[a-z-]+", text)]:
                self.assertIn(word, manual)
        self.assertEqual(self.ctl("help", "put"), self.ctl("put", "-h"))

    def test_server_options_are_in_manual_and_completion(self):
        flags = re.findall(r"^  (--\S+)", self.execute(NODE, "--help-all"), re.M)
        self.assertCountEqual(self.complete("metastore", "--"), flags)
        self.assertCountEqual(re.findall(r"\\fB(--[a-z-]+)", self.manual("metastore")) +
                              ["--help", "--help-all", "--version"], flags)

    def test_short_server_help_fits_on_two_screens_and_agrees_with_the_long_one(self):
        short, everything = self.execute(NODE, "--help"), self.execute(NODE, "--help-all")
        self.assertLessEqual(len(short.splitlines()), 48)
        described = {flag: " ".join(text.split())
                     for flag, text in re.findall(r"^  (--\S+)(.*\n(?: {8}.*\n)+)", everything, re.M)}
        self.assertLessEqual(set(re.findall(r"--[a-z-]+", short)), set(described))
        defaults = re.findall(r"^  (--\S+).*(\(default .*\))$", short, re.M)
        self.assertTrue(defaults)
        for flag, default in defaults:
            self.assertIn(default, described[flag])

    def test_each_heading_appears_once(self):
        for text in self.ctl("--help"), self.execute(NODE, "--help-all"):
            headings = re.findall(r"^\S.*:$", text, re.M)
            self.assertGreater(len(headings), 4)
            self.assertCountEqual(headings, set(headings))

    def test_help_fits_in_80_columns(self):
        overview = self.ctl("--help")
        commands = [self.ctl("help", name) for name in set(re.findall(r"^  ([a-z][a-z-]+) ", overview, re.M))]
        for text in [self.execute(NODE, "--help"), self.execute(NODE, "--help-all"), overview, *commands]:
            self.assertEqual([line for line in text.splitlines() if len(line) > 80], [])

    def test_completion_depends_on_context(self):
        self.assertEqual(self.complete("metastorectl", "-e", "get", "lease", "k"), ["keep-alive"])
        self.assertEqual(self.complete("metastorectl", "put", "k", "--if"), ["--if-revision", "--if-absent"])
        self.assertEqual(self.complete("metastorectl", "get", "-o", ""), ["table", "json", "raw"])
        self.assertEqual(self.complete("metastorectl", "role", "grant-permission", "--from-key", "--j"), ["--json"])
        self.assertEqual(self.complete("metastorectl", "lock", "k", "--", "ls", "--"), [])

    def test_zsh_and_fish_complete_like_bash(self):
        zsh = 'compdef() {}; compadd() { print -l -- ${(M)offer:#$PREFIX*} }; source <("$0" completion zsh); ' \
              'words=("$@") CURRENT=$# PREFIX=${@[-1]}; _metastore'
        fish = '$argv[1] completion fish | source; complete -C "$argv[2]" | string replace -r "\\t.*" ""; true'
        for line in ["metastorectl ", "metastorectl -e get lease k", "metastorectl put k --if", "metastorectl get -o ",
                     "metastorectl role grant-permission --from-key --j", "metastorectl completion ", "metastore --st"]:
            words = line.split(" ")
            expected = self.complete(*words)
            self.assertTrue(expected, line)
            self.assertCountEqual(self.execute("zsh", "-fc", zsh, CTL, *words).split(), expected, line)
            offered = self.execute("fish", "--no-config", "-c", fish, CTL, line, HOME=self.dir).split()
            self.assertCountEqual([word for word in offered if word.startswith(words[-1])], expected, line)

    def test_usage_errors_name_the_problem(self):
        for line, expected in {
            "get": "get KEY", "put a b c": "put KEY", "get k --ttl 1": "--ttl", "get k --rev 1": "--rev",
            "get k --revision": "requires a value", "list --count=1": "not take a value", "list --limit 0": "--limit",
            "list -o yaml": "table|json|raw", "put k v --ttl 1 --lease 1": "--lease", "del '' --prefix": "empty",
            "watch k --": "COMMAND", "history": "KEY", "txn": "empty", "lease": "grant", "lease grant x": "SECONDS",
            "lease show 0": "hexadecimal", "lock ''": "empty", "elect k -- true": "VALUE", "export a b": "PREFIX",
            "import f --from h:1": "--from", "list -e ftp://h": "ftp", "list -e ,": "endpoint",
            "list --cacert nowhere": "nowhere", "get" + " k" * 200: "arguments", "list --password x": "--user",
            "list --user :x": "empty", "list --user x --password-file nowhere": "nowhere", "user add x": "empty",
            "role add ''": "empty", "role grant-permission r all k": "readwrite", "role revoke-permission r ''": "--prefix",
            "role grant-permission r read b a": "END", "role revoke-permission r a b --prefix": "END",
            "role revoke-permission r a --prefix --from-key": "--from-key", "import --from-key": "requires a value",
        }.items():
            self.assertEqual(self.ctl(*shlex.split(line), status=USAGE), "")
            self.assertIn(expected, self.stderr)
        self.ctl("list", status=USAGE, METASTORE_TIMEOUT="soon")
        self.assertIn("METASTORE_TIMEOUT", self.stderr)
        self.ctl("gte", status=FAILED)

    def test_without_a_node_each_command_is_unavailable(self):
        for line in DATA_COMMANDS:
            self.ctl(*line.split(), status=UNAVAILABLE, stdin="then get k" if line == "txn" else '{"key":"k","value":""}')
            self.assertIn(DEAD_URL, self.stderr)

    def test_server_ignores_client_environment_variables(self):
        self.env.update(dict.fromkeys(re.findall(r"METASTORE_\w+", self.ctl("import", "--help")), "x"))
        self.start_cluster(1)
