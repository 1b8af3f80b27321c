"""Finds the third-party files that the tarball and the image bundle, and describes their origin.

Every bundled file comes from a Debian package below a root directory: "/", or the sysroot of a cross build.
"""
import dataclasses
import functools
import os
import re
import subprocess
from pathlib import Path

# The license of the bundled files of each Debian source package, as an SPDX expression. Debian's
# copyright files cannot supply this, because they also cover files that are not bundled.
LICENSES = {
    "brotli": "MIT",
    "bzip2": "bzip2-1.0.6",
    "ca-certificates": "MPL-2.0",
    "curl": "curl",
    "cyrus-sasl2": "BSD-Attribution-HPND-disclaimer",
    "e2fsprogs": "MIT",
    "expat": "MIT",
    "gcc": "GPL-3.0-or-later WITH GCC-exception-3.1",
    "gflags": "BSD-3-Clause",
    "glibc": "LGPL-2.1-or-later",
    "gmp": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "gnutls28": "LGPL-2.1-or-later",
    "h2o": "MIT",
    "jansson": "MIT",
    "keyutils": "LGPL-2.0-or-later",
    "krb5": "MIT",
    "libcap2": "BSD-3-Clause OR GPL-2.0-only",
    "libffi": "MIT",
    "libgcrypt20": "LGPL-2.1-or-later",
    "libgpg-error": "LGPL-2.1-or-later",
    "libidn2": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "libpsl": "MIT",
    "libseccomp": "LGPL-2.1-only",
    "libsodium": "ISC",
    "libssh2": "BSD-3-Clause",
    "libtasn1-6": "LGPL-2.1-or-later",
    "libunistring": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "liburing": "MIT",
    "libuv1": "MIT",
    "libxcrypt": "LGPL-2.1-or-later",
    "libyaml": "MIT",
    "libzstd": "BSD-3-Clause OR GPL-2.0-only",
    "lmdb": "OLDAP-2.8",
    "lz4": "BSD-2-Clause",
    "nettle": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "nghttp2": "MIT",
    "nghttp3": "MIT",
    "openldap": "OLDAP-2.8",
    "openssl": "Apache-2.0",
    "p11-kit": "BSD-3-Clause",
    "rocksdb": "Apache-2.0 OR GPL-2.0-only",
    "rtmpdump": "LGPL-2.1-or-later",
    "snappy": "BSD-3-Clause",
    "systemd": "LGPL-2.1-or-later",
    "wslay": "MIT",
    "xxhash": "BSD-2-Clause",
    "xz-utils": "LicenseRef-public-domain",
    "zlib": "Zlib",
}

PACKAGE_FIELDS = "${Package}\t${Version}\t${Architecture}\t${source:Package}\t${source:Version}"


class Error(Exception):
    """A failure whose message is complete enough to be shown without a traceback."""


def run(*command):
    """Runs a command and returns its output. The caller's library path and locale do not apply."""
    environment = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin", "LC_ALL": "C"}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise Error(f"{' '.join(map(str, command))} failed: {result.stderr.strip()}")
    return result.stdout


@dataclasses.dataclass(frozen=True, order=True)
class Package:
    """A Debian package. `copyright` is the path of its copyright file."""

    name: str
    version: str
    architecture: str
    source: str
    source_version: str
    copyright: Path

    @property
    def license(self):
        """The SPDX expression, or None if LICENSES lacks the package."""
        return LICENSES.get(re.sub(r"^gcc-\d+$", "gcc", self.source))

    def license_files(self):
        """Returns {relative path: content} for the copyright file and the texts that it refers to."""
        text = self.copyright.read_bytes()
        files = {f"{self.name}/copyright": text}
        for name in re.findall(rb"/usr/share/common-licenses/([\w.-]*\w)", text):
            path = Path("/usr/share/common-licenses", name.decode())
            if path.exists():
                files[f"common-licenses/{path.name}"] = path.read_bytes()
        return files


def query(root, *arguments):
    return run("dpkg-query", f"--admindir={root / 'var/lib/dpkg'}", *arguments)


@functools.cache
def installed_package(name, root=Path("/")):
    """Returns the installed package with this name."""
    fields = query(root, "--show", f"--showformat={PACKAGE_FIELDS}", name).split("\t")
    return Package(*fields, root / "usr/share/doc" / fields[0] / "copyright")


def source_package(directory):
    """Returns the source package that is unpacked in the directory."""
    name, version = re.match(r"(\S+) \((\S+)\)", (directory / "debian/changelog").read_text("utf-8")).groups()
    return Package(name, version, "source", name, version, directory / "debian/copyright")


@dataclasses.dataclass(frozen=True)
class Library:
    """A shared library. `name` is the file name that the dynamic loader looks for."""

    name: str
    path: Path
    package: Package

    @property
    def is_on_every_system(self):
        """glibc loads libgcc_s itself, so the two must match."""
        return self.package.source == "glibc" or self.name.startswith("libgcc_s.")


def needed_by(file):
    return re.findall(r"\(NEEDED\).*\[(.*)\]", run("readelf", "--dynamic", file))


def packaged_files(root, triplet):
    """Returns {file name: package name} for the shared libraries that Debian packages have installed."""
    # dpkg knows a file by its path in either /lib or /usr/lib, so the patterns match both.
    listing = query(root, "--search", f"*/lib/{triplet}/*.so*")
    return {name: owner for owner, name in re.findall(rf"^(\S+): (?:/usr)?/lib/{triplet}/([^/\n]+)$", listing, re.M)}


def find_library(root, triplet, name, owners):
    """Returns Debian's library with this name. `owners` is the result of packaged_files()."""
    directory = root / "usr/lib" / triplet
    path = (directory / name).resolve()
    if not path.exists():
        raise Error(f"{path} is not installed; run 'make deps'")
    # A GCC that is newer than Debian's may point the link of libstdc++ to its own copy.
    for file in path.name, *(file for file in owners if file.startswith(f"{name}.")):
        if file in owners and not (directory / file).is_symlink():
            return Library(name, directory / file, installed_package(owners[file], root))
    raise Error(f"only libraries from Debian packages can be bundled, and {path} is from none")


def find_libraries(root, triplet, executable, loaded_later):
    """Returns the libraries that the executable needs, including the dynamic loader.

    loaded_later lists the names of the libraries that the executable opens with dlopen().
    """
    owners = packaged_files(root, triplet)
    libraries, wanted = {}, [*needed_by(executable), *loaded_later]
    for name in wanted:
        if name not in libraries:
            libraries[name] = find_library(root, triplet, name, owners)
            wanted += needed_by(libraries[name].path)
    return [libraries[name] for name in sorted(libraries)]


def certificate_authorities():
    """Returns the public CA certificates. The CAs that were added to this machine are left out."""
    paths = run("dpkg-query", "--listfiles", "ca-certificates").splitlines()
    return b"".join(Path(path).read_bytes().rstrip() + b"\n" for path in sorted(paths) if path.endswith(".crt"))
