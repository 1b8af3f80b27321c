#!/usr/bin/env python3
"""Runs the commands in the `console` blocks of Markdown pages. Usage: follow.py ROOT PAGE...

The commands run as an ordinary user in the chroot ROOT. Each command must succeed and print the
lines shown below it, in that order. `...` matches any text. A command with no lines below it must
print nothing. `make run` keeps running in the background, as if in a second terminal.
Each page continues where the previous one ended.
"""
import pathlib
import re
import signal
import subprocess
import sys
import time

TIMEOUT_S = 900


def commands(page):
    for block in re.findall(r"^```console\n(.*?)^```", page, re.M | re.S):
        for part in re.split(r"^\$ ", block, flags=re.M)[1:]:
            command, *shown = part.splitlines()
            yield command, shown


def spawn(root, command):
    return subprocess.Popen(["chroot", "--userspec=tester:tester", root, "bash", "-c", command],
                            env={"PATH": "/usr/bin:/usr/sbin", "HOME": "/home/tester"}, text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def expect(process, expected):
    pattern = re.escape(" ".join(expected.split())).replace(re.escape("..."), ".*")
    passed = []
    for line in process.stdout:
        if re.fullmatch(pattern, " ".join(line.split())):
            print(line.rstrip()[:120], flush=True)
            return
        passed.append(line)
    sys.exit("".join(passed[-30:]) + f"FAIL: no output line matches: {expected}")


def finish(process, may_print):
    rest, _ = process.communicate()
    if process.returncode != 0 or (rest and not may_print):
        sys.exit(f"{rest}FAIL: {process.args[-1]}: exit status {process.returncode}, with the output shown above")


def main():
    root, *paths = sys.argv[1:]
    signal.alarm(TIMEOUT_S)
    started = time.monotonic()
    finish(spawn(root, "git clone /metastore.bundle ~/metastore"), True)
    background, finished_s = [], []
    for path in paths:
        for command, shown in commands(pathlib.Path(path).read_text(encoding="utf-8")):
            print("$", command, flush=True)
            process = spawn(root, f"cd ~/metastore && {command}")
            for expected in shown:
                expect(process, expected)
            if command == "make run":
                background.append(process)
            else:
                finish(process, bool(shown))
                finished_s.append(time.monotonic() - started)
    for process in background:
        finish(process, True)
    print(f"passed: {finished_s[0]:.0f} s from the clone to the first response, {finished_s[-1]:.0f} s in total")


if __name__ == "__main__":
    main()
