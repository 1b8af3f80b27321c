#!/usr/bin/env python3
"""Checks the text of the source tree. `make check` runs this program in the repository root.

  - No file name or text contains a word from tests/lint/retired-words.
  - Every function in a production header has its own comment, directly above it.
  - Every relative Markdown link leads to an existing file and heading.
  - Every source path that a Markdown file quotes or a C comment mentions exists.

Each violation is printed as "FILE:LINE: message". The exit status is 1 if there are any.
"""
import fnmatch
import os
import re
import sys

COMPONENTS = ("supervisor", "raftd", "storaged", "apid", "common")
SOURCE_DIRECTORIES = COMPONENTS + ("tests", "deploy", ".ci")
ROOT_FILES = ("*.md", "Makefile", "LICENSE", "NOTICE", ".clang-*")

C_COMMENT_OR_LITERAL = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'""", re.DOTALL)
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
SOURCE_FILE = re.compile(r"(?<![\w./*<>}$-])\w[\w./-]*\.(?:c|h|def|py|sh|md|js|mjs|lua)(?![\w*]|\.\w)")
SOURCE_DIRECTORY = re.compile(rf"(?<![\w./*<>}}$-])(?:{'|'.join(SOURCE_DIRECTORIES)})/(?:[\w-]+/)+(?![\w*<{{])")


def source_files():
    """Returns the paths of all source files. Does not use git, so that it works in a release archive."""
    paths = [name for name in os.listdir() if any(fnmatch.fnmatch(name, pattern) for pattern in ROOT_FILES)]
    for top in SOURCE_DIRECTORIES:
        for directory, subdirectories, names in os.walk(top):
            subdirectories[:] = [name for name in subdirectories if name != "__pycache__"]
            paths += [f"{directory}/{name}" for name in names if not name.endswith(("~", ".orig", ".swp"))]
    return sorted(paths)


def read_text(path):
    """Returns the content of a text file, or "" for a binary file or a fuzzer input."""
    with open(path, "rb") as file:
        data = file.read()
    return "" if b"\0" in data or path.startswith("tests/fuzz/corpus/") else data.decode(errors="replace")


def blank(match):
    """Replaces a match with spaces, so that offsets and line numbers do not change."""
    return re.sub(r"[^\n]", " ", match[0])


# Each check below yields (offset in the text, message).


class Vocabulary:
    """The rules of tests/lint/retired-words."""

    def __init__(self, rules):
        self.replacements, self.exemptions = {}, []
        for line in rules.splitlines():
            if line.startswith("allow "):
                _, files, pattern = line.split(maxsplit=2)
                self.exemptions.append((files, re.compile(pattern, re.IGNORECASE)))
            elif line and not line.startswith("#"):
                pattern, replacement = line.split(maxsplit=1)
                self.replacements[pattern] = replacement
        self.retired = re.compile("|".join(self.replacements))

    def check(self, path, text):
        if not any(map(self.retired.fullmatch, set(re.findall(r"[a-z]+", text.lower())))):
            return
        for files, pattern in self.exemptions:
            if fnmatch.fnmatch(path, files):
                text = pattern.sub(blank, text)
        for word in re.finditer(r"[A-Za-z]+", text):
            if self.retired.fullmatch(word[0].lower()):
                replacement = next(replacement for pattern, replacement in self.replacements.items()
                                   if re.fullmatch(pattern, word[0].lower()))
                yield word.start(), f'"{word[0]}" is a retired word; use: {replacement}'


def check_function_comments(text):
    # The lines on which a comment ends, except trailing comments and section dividers.
    commented_lines = {text.count("\n", 0, comment.end())
                       for comment in re.finditer(r"^/\*(?! ----).*?\*/", text, re.MULTILINE | re.DOTALL)}
    code = C_COMMENT_OR_LITERAL.sub(blank, text)
    code = re.sub(r"^#(?:.*\\\n)*.*", blank, code, flags=re.MULTILINE)
    code = re.sub(r"\[\[\w+\]\]|__attribute__\(\((?:[^()]|\([^()]*\))*\)\)",
                  lambda match: "a" * len(match[0]), code)
    documented = set()  # A second declaration, such as a stub in an #else branch, needs no comment.
    # clang-format starts declarations at file scope, and only those, in the first column.
    for function in re.finditer(r"^(?!typedef\b)[a-z_][\w\s*]*?[\s*](\w+)\((?!\*)", code, re.MULTILINE):
        if text.count("\n", 0, function.start()) - 1 in commented_lines:
            documented.add(function[1])
        elif function[1] not in documented:
            yield function.start(), f"{function[1]}() needs its own comment"


def heading_anchors(text):
    """Returns the anchors that GitHub generates for the headings of a Markdown text."""
    headings = re.findall(r"^#+ +(.*)", CODE_BLOCK.sub("", text), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_link_target(offset, target, anchor):
    if not os.path.exists(target):
        yield offset, f"broken link: {target} does not exist"
    elif anchor and target.endswith(".md") and anchor not in heading_anchors(read_text(target)):
        yield offset, f"broken link: {target} has no heading #{anchor}"


def check_links(path, text):
    prose = re.sub(r"`[^`]*`", blank, CODE_BLOCK.sub(blank, text))
    for link in re.finditer(r"\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]*))?\)", prose):
        target = os.path.normpath(os.path.join(os.path.dirname(path), link[1])) if link[1] else path
        yield from check_link_target(link.start(), target, link[2])


def check_runbook_links(text):
    """Checks that every alert rule links to a section of a guide."""
    for rule in re.finditer(r"- alert: (\w+)\n(?:(?!.*- alert:).*\n)*", text):
        if link := re.search(r"runbook_url: (\S+)#(\S+)", rule[0]):
            yield from check_link_target(rule.start(), link[1], link[2])
        else:
            yield rule.start(), f"the alert {rule[1]} has no runbook_url with a section"


def path_suffixes(paths):
    """Returns every way to abbreviate the paths by omitting leading directories."""
    return {path.split("/", depth)[-1] for path in paths for depth in range(path.count("/") + 1)}


def check_paths(path, text, known_files):
    if path.endswith(".md"):
        spans = re.finditer(r"`[^`]*`", CODE_BLOCK.sub(blank, text))
    else:
        spans = (match for match in C_COMMENT_OR_LITERAL.finditer(text) if match[0].startswith("/"))
    for span in spans:
        missing = [match for match in SOURCE_FILE.finditer(span[0]) if match[0] not in known_files]
        missing += [match for match in SOURCE_DIRECTORY.finditer(span[0]) if not os.path.isdir(match[0])]
        for match in missing:
            yield span.start() + match.start(), f"{match[0]} does not exist"


def main():
    paths = source_files()
    vocabulary, known_files = Vocabulary(read_text("tests/lint/retired-words")), path_suffixes(paths)
    status = 0
    for path in paths:
        text = read_text(path)
        violations = [(0, f"in the file name, {message}") for _, message in vocabulary.check(path, path)]
        violations += vocabulary.check(path, text)
        if path.endswith(".h") and path.split("/")[0] in COMPONENTS:
            violations += check_function_comments(text)
        if path.endswith(".md"):
            violations += check_links(path, text)
        if path.endswith("/alerts.yaml"):
            violations += check_runbook_links(text)
        if path.endswith((".md", ".c", ".h", ".def")):
            violations += check_paths(path, text, known_files)
        for offset, message in sorted(violations):
            line = text.count("\n", 0, offset) + 1
            print(f"{path}:{line}: {message}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
