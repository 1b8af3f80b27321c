#!/usr/bin/env python3
"""Types the commands of a page's `console` blocks as the user of a root directory: follow.py PAGE ROOT

Each must succeed, and print the lines that stand below it, in their order; `...` stands for anything. One with no
lines below it must print nothing. `make run` stays, as in a terminal of its own.
"""
import re
import signal
import subprocess
import sys
import time

PATIENCE_S = 900


def commands(page):
    for block in re.findall(r"^```console\n(.*?)^```", page, re.M | re.S):
        for part in re.split(r"^\$ ", block, flags=re.M)[1:]:
            command, *shown = part.splitlines()
            yield command, shown


def begin(root, command):
    return subprocess.Popen(["chroot", "--userspec=stranger:stranger", root, "bash", "-c", command],
                            env={"PATH": "/usr/bin:/usr/sbin", "HOME": "/home/stranger"}, text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def expect(process, wanted):
    pattern = re.escape(" ".join(wanted.split())).replace(re.escape("..."), ".*")
    passed = []
    for line in process.stdout:
        if re.fullmatch(pattern, " ".join(line.split())):
            print(line.rstrip()[:120], flush=True)
            return
        passed.append(line)
    sys.exit("".join(passed[-30:]) + f"FAIL: no line like: {wanted}")


def finish(process, may_print):
    rest, _ = process.communicate()
    if process.returncode != 0 or (rest and not may_print):
        sys.exit(f"{rest}FAIL: {process.args[-1]}: exit status {process.returncode}, and the output above")


def main():
    path, root = sys.argv[1:]
    signal.alarm(PATIENCE_S)
    began = time.monotonic()
    finish(begin(root, "git clone /metastore.bundle ~/metastore"), True)
    staying, answered = [], []
    with open(path, encoding="utf-8") as page:
        for command, shown in commands(page.read()):
            print("$", command, flush=True)
            process = begin(root, f"cd ~/metastore && {command}")
            for wanted in shown:
                expect(process, wanted)
            if command == "make run":
                staying.append(process)
            else:
                finish(process, bool(shown))
                answered.append(time.monotonic() - began)
    for process in staying:
        finish(process, True)
    print(f"{path} holds: the first answer {answered[0]:.0f} s after the clone, the last after {answered[-1]:.0f} s")


if __name__ == "__main__":
    main()
