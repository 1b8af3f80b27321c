#!/usr/bin/env python3
"""Checks that production code has one error style and one codec style, and names members. See CONTRIBUTING.md.

The arguments are source files or directories. Each violation is printed as "FILE:LINE: message".
"""
import pathlib
import re
import sys

from check_text import C_COMMENT_OR_LITERAL, blank

CHAIN = "a chain of statuses; use MS_TRY(), or MS_TRY_GOTO() for cleanup"
OFFSET = "a byte offset; describe the format on a struct ms_wire"
RULES = [
    (r"\b(\w+) == MS_OK\s+(?:&&[^;?{]*)?\?[^;]*:\s+\1\b", CHAIN),
    (r"\b(\w+) != MS_OK\s+(?:\|\|[^;?{]*)?\? \1\s+:", CHAIN),
    # A step that runs only if an earlier one has succeeded.
    (r"^( +)(?:\} else )?if \([^{;]*?\b(\w+) == MS_OK(?!\s+\|\|)[^{;]*\{\n(?:\1 .*\n|\n)*?\1 +\2 =\s", CHAIN),
    (r"\b(?:for \([^;]*;|while \()[^{;]*?\brc == MS_OK", CHAIN),
    (r"^ +(?:const )?(?:int )?(\w+) =\s[^;]*;\s+if \(\1 != MS_OK\) \{\s+return \1;", "use MS_TRY()"),
    (r"^ +(?:int )?rc =\s[^;]*;\s+if \(rc != MS_OK\) \{\s+goto ", "use MS_TRY_GOTO()"),
    (r"\bms_[lb]e_(?:get|put)_u\d+\((?:[^(),]|\([^()]*\))*\+\s+(?:\d+|[A-Z_0-9]*(?:OFFSET\w*|_AT))\b(?! \*)", OFFSET),
]
# These run for every key or response, and take more instructions with a cursor.
MAY_USE_OFFSETS = ("apid/http/http2_response.c", "common/memdb/layout.c", "storaged/engine/rocks/layout.c")
RAW_ID = "a member's id in a message; use MS_MEMBER(), MS_F_MEMBER(), or nameOf() in the console"
MEMBER = r"(?i:member|node|leader|follower|voter|learner|peer)"
RAW_ID_PATTERN = re.compile(rf'''
    \b{MEMBER}(?:"\s*")?\ (?:"\s*")?%\d*(?:"\s*PRI[ux]64|(?:j|ll?)[ux])
  | \bMS_F_U64\("(?:{MEMBER}|vote)(?:_id)?"
  | \b{MEMBER}\ \$\{{(?:\w+\.)*(?:id|ID|self|leader)\}}''', re.VERBOSE)
# These print the id of a member that was just added, and the ids in etcd's files.
# The lines of the Raft core must equal those of etcd-io/raft.
MAY_PRINT_IDS = ("supervisor/admin/member.c", "storaged/etcd/reader.c", "raftd/core/")
FUNCTION = re.compile(r"^\{\n.*?^\}", re.MULTILINE | re.DOTALL)


def check(text):
    """Yields (offset in the text, message)."""
    for match in RAW_ID_PATTERN.finditer(text):
        yield match.start(), RAW_ID
    for function in FUNCTION.finditer(C_COMMENT_OR_LITERAL.sub(blank, text)):
        if not re.search("= MS_OK|MS_TRY|ms_[lb]e_", function[0]):
            continue
        for pattern, message in RULES:
            for match in re.finditer(pattern, function[0], re.MULTILINE):
                yield function.start() + match.start(), message
        # MS_TRY() hides a return, which is easily overlooked between a jump and its label.
        if match := re.search(r"(?:MS_TRY_GOTO\(\s*|goto )(\w+).*?(MS_TRY\().*^\1:", function[0], re.M | re.S):
            yield function.start() + match.start(2), f"MS_TRY() skips the cleanup at {match[1]}"


def main():
    status = 0
    for top in map(pathlib.Path, sys.argv[1:]):
        for path in sorted([*top.rglob("*.[ch]"), *top.rglob("*.js")]) if top.is_dir() else [top]:
            text = path.read_text(encoding="utf-8")
            for offset, message in sorted(check(text)):
                if str(path).startswith({OFFSET: MAY_USE_OFFSETS, RAW_ID: MAY_PRINT_IDS}.get(message, ())):
                    continue
                line = text.count("\n", 0, offset) + 1
                print(f"{path}:{line}: {message}")
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
