#!/usr/bin/env python3
"""Verifies the memory ordering of shared data with herd7, under the C11 memory model (RC11).

    check.py ROOT TRIPLET     ROOT holds the unpacked package herdtools7 and its libraries

Each litmus test in this directory ends with an outcome that must be impossible. Its memory orders
come from the source: ${f} is the first memory order in the function f, and ${f:2} the second. ${f.g}
is that of g, or relaxed if f does not call g. A test must pass with these orders, and must fail if
any one of them is relaxed.
"""
import pathlib
import re
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
SOURCES = ("common/ipc/ring.c", "common/status/status_page.[ch]",
           "common/memdb/memdb.c", "common/memdb/order.h", "storaged/engine/memory/txn.c")
CODE = "".join(path.read_text() for pattern in SOURCES for path in HERE.parents[1].glob(pattern))
REFERENCE = re.compile(r"\$\{(.*?)\}")
RELAXED = "memory_order_relaxed"


def body_of(function):
    found = re.search(rf"^\w.*\b{function}\([^;{{]*\)\n\{{((?s:.*?))^\}}", CODE, re.M)
    return found[1] if found else sys.exit(f"FAIL: the source has no function {function}")


def order_of(reference):
    calls, _, position = reference.partition(":")
    functions = calls.split(".")
    if not all(f"{callee}(" in body_of(caller) for caller, callee in zip(functions, functions[1:])):
        return RELAXED
    orders = dict(enumerate(re.findall(r"memory_order_\w+", body_of(functions[-1])), 1))
    return orders.get(int(position or 1), RELAXED)


def has_bug(herd, template, orders):
    """Returns true if the bad outcome is possible, or if there is a data race."""
    with tempfile.NamedTemporaryFile("w", suffix=".litmus") as test:
        test.write(REFERENCE.sub(lambda reference: orders[reference[1]], template))
        test.flush()
        output = subprocess.check_output([*herd, test.name], text=True)
    observation = re.search(r"^Observation \S+ (\w+)", output, re.M) or sys.exit(f"FAIL: herd7 printed {output!r}")
    return observation[1] != "Never" or "\nUndef\n" in output


def main():
    root = pathlib.Path(sys.argv[1])
    libraries = root / "usr/lib" / sys.argv[2]
    model = next(root.glob("usr/share/**/rc11.cat"))
    herd = [next(libraries.glob("ld-linux-*")), "--library-path", libraries, root / "usr/bin/herd7",
            "-set-libdir", model.parent, "-model", model.name]
    has_failed = False
    for path in sorted(HERE.glob("*.litmus")):
        template = path.read_text()
        orders = {reference: order_of(reference) for reference in REFERENCE.findall(template)}
        problems = [f"the bad outcome is possible with {orders}"] if has_bug(herd, template, orders) else []
        problems += [f"no bug is found without the barrier in {reference}" for reference in orders
                     if not has_bug(herd, template, orders | {reference: RELAXED})]
        print(f"FAIL {path.stem}: {'; '.join(problems)}" if problems else
              f"ok   {path.stem}: holds, and fails without each barrier ({len(orders)} tried)")
        has_failed |= bool(problems)
    return has_failed


if __name__ == "__main__":
    sys.exit(main())
