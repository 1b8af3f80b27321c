"""Makes Debian 12's libraries load with the older glibc of RHEL 9 and Ubuntu 22.04.

libstdc++, libcrypt and Expat need glibc 2.36 only for arc4random(). The tarball has that function in
a library of its own (arc4random.c), and its copies of these libraries ask for an older version.
"""
import re

from contents import run

OLDEST = (2, 34)
SUPPLEMENT = "libarc4random.so"
SUPPLEMENT_VERSION = "GLIBC_2.36"
SUPPLEMENT_SYMBOLS = {"arc4random", "arc4random_buf"}
# The offsets of the two 32-bit fields of Elf64_Vernaux that identify a version. See the Linux
# Standard Base, "Symbol Versioning".
VNA_HASH, VNA_NAME = 0, 8


def number_of(version):
    return tuple(map(int, version.removeprefix("GLIBC_").split(".")))


def required_by(files):
    """Returns the oldest glibc version that can load all of the ELF files, as a tuple of numbers."""
    listing = run("readelf", "--version-info", "--wide", *files)
    return max(map(number_of, re.findall(r"Name: (GLIBC_[\d.]+)\s+Flags", listing)))


def with_lower_requirement(path):
    """Returns the content of a library, which is changed only if the supplement can replace SUPPLEMENT_VERSION."""
    data = bytearray(path.read_bytes())
    symbols = set(re.findall(rf"UND (\w+)@{SUPPLEMENT_VERSION}\b", run("readelf", "--dyn-syms", "--wide", path)))
    if symbols and symbols <= SUPPLEMENT_SYMBOLS:
        needs = run("readelf", "--version-info", "--wide", path).partition("Version needs section")[2]
        section = int(re.search(r"Offset: (\w+)", needs)[1], 16)
        of_libc = needs.partition("File: libc.so.6")[2].partition("File:")[0]
        entries = {name: section + int(at, 16) for at, name in re.findall(r"(\w+):\s+Name: (GLIBC_[\d.]+)", of_libc)}
        new, old = entries[SUPPLEMENT_VERSION], entries[min(entries, key=number_of)]
        for field in VNA_HASH, VNA_NAME:
            data[new + field:new + field + 4] = data[old + field:old + field + 4]
    return bytes(data)
