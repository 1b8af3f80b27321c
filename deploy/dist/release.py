#!/usr/bin/env python3
"""Assembles the files of a release from a finished build. `make dist` and `make image` run this program.

The output depends only on the build, the installed Debian packages and SOURCE_DATE_EPOCH.
"""
import argparse
import hashlib
import os
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
import contents
import glibc
import image
import sbom
from tree import Tree, compress

SOURCE = Path(__file__).parent.parent.parent


class Release:
    """The executable, and everything that is bundled with it. `scratch` is a temporary directory."""

    def __init__(self, options, scratch):
        self.version = options.version
        self.epoch = int(os.environ["SOURCE_DATE_EPOCH"])
        self.timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.epoch))
        self.architecture = options.architecture
        self.executable = scratch / "metastore"
        contents.run(f"{options.triplet}-strip", "--remove-section=.comment", "-o", self.executable,
                     options.executable)
        self.libraries = contents.find_libraries(options.root, options.triplet, self.executable, options.dlopen)
        self.static_packages = [contents.source_package(directory) for directory in options.static]
        self.tarball_libraries = [library for library in self.libraries if not library.is_on_every_system]
        self.tarball_packages = sorted({*self.static_packages, *(library.package for library in self.tarball_libraries)})
        self.image_packages = sorted({*self.static_packages, *(library.package for library in self.libraries),
                                      contents.installed_package("ca-certificates")})

    @staticmethod
    def license_files(packages):
        """Returns {path in the documentation directory: content} for metastore and the packages."""
        files = {name: (SOURCE / name).read_bytes() for name in ("LICENSE", "NOTICE")}
        for package in packages:
            files.update({f"licenses/{name}": text for name, text in package.license_files().items()})
        return files


def write(path, data):
    """Writes a file so that an interrupted build leaves no partial file under its name."""
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(path.name + ".new")
    partial.write_bytes(data)
    partial.replace(path)
    print(f"  DIST  {path} ({len(data) / 1e6:.1f} MB)")
    return path


def tarball_name(release, files):
    """Returns the name without the extension. It states the glibc that the ELF files need, if that is unusually new."""
    name = f"metastore-{release.version}-linux-{release.architecture}"
    required = glibc.required_by(files)
    if required <= glibc.OLDEST:
        return name
    version = ".".join(map(str, required))
    print(f"warning: this tarball needs glibc {version}. To build the portable tarball, run 'make dist' on "
          "Debian 12, or see deploy/docs/building.md.", file=sys.stderr)
    return f"{name}-glibc{version}"


def write_tarball(release, prefix, directory):
    """Writes the tarball. prefix is the directory into which `make install` has installed."""
    # Unlike DT_RUNPATH, DT_RPATH also applies to the libraries' own dependencies. The loader resolves
    # symbolic links before it expands $ORIGIN.
    relocatable = release.executable.with_name("relocatable")
    contents.run("patchelf", "--add-needed", glibc.SUPPLEMENT, "--output", relocatable, release.executable)
    contents.run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/metastore", relocatable)
    libraries = [relocatable.with_name(library.name) for library in release.tarball_libraries]
    for copy, library in zip(libraries, release.tarball_libraries):
        copy.write_bytes(glibc.with_lower_requirement(library.path))
    name = tarball_name(release, [relocatable, *libraries])
    tree = Tree(release.epoch)
    tree.add_copy(name, prefix)
    tree.add_file(f"{name}/bin/metastore", relocatable.read_bytes(), 0o755)
    for library in libraries:
        tree.add_file(f"{name}/lib/metastore/{library.name}", library.read_bytes())
    for path, text in release.license_files(release.tarball_packages).items():
        tree.add_file(f"{name}/share/doc/metastore/{path}", text)
    return write(directory / f"{name}.tar.gz", compress(tree.tar()))


def write_image(release, directory):
    return write(directory / f"metastore-{release.version}-{release.architecture}.oci.tar", image.archive(release))


def write_all(release, options):
    artifacts = {write(options.output / deb.name, deb.read_bytes()): [] for deb in options.deb}
    artifacts[options.output / options.deb[0].name] = release.static_packages
    artifacts[write_tarball(release, options.prefix, options.output)] = release.tarball_packages
    artifacts[write_image(release, options.output)] = release.image_packages
    write(options.output / f"metastore-{release.version}-{release.architecture}.spdx.json",
          sbom.document(release, artifacts))


def write_index(version, directory):
    """Writes the files that cover all architectures."""
    epoch = int(os.environ["SOURCE_DATE_EPOCH"])
    images = sorted(directory.glob(f"metastore-{version}-*.oci.tar"))
    write(directory / f"metastore-{version}.oci.tar", image.combine(images, epoch))
    chart = Tree(epoch)
    chart.add_copy("metastore", SOURCE / "deploy/helm/metastore")
    write(directory / f"metastore-{version}.tgz", compress(chart.tar()))
    sums = (f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in sorted(directory.iterdir()))
    write(directory / "SHA256SUMS", "".join(sums).encode())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=("all", "image", "image-root", "index"),
                        help="image-root is the image's root file system, for the Containerfile; "
                             "index completes a release after all architectures")
    parser.add_argument("--version", required=True)
    parser.add_argument("--architecture", required=True, help="amd64 or arm64")
    parser.add_argument("--triplet", required=True, help="GNU name of the architecture")
    parser.add_argument("--root", type=Path, required=True, help="root directory of the libraries")
    parser.add_argument("--executable", type=Path, required=True)
    parser.add_argument("--output", type=Path, required=True, help="directory for the results")
    parser.add_argument("--dlopen", action="append", default=[], help="library that is loaded at run time")
    parser.add_argument("--static", type=Path, action="append", default=[], help="source of a statically linked library")
    parser.add_argument("--prefix", type=Path, help="installed tree for the tarball")
    parser.add_argument("--deb", type=Path, nargs="+", help="Debian packages, starting with the main one")
    options = parser.parse_args()
    if options.what == "index":
        write_index(options.version, options.output)
        return
    with tempfile.TemporaryDirectory() as scratch:
        release = Release(options, Path(scratch))
        if options.what == "all":
            write_all(release, options)
        elif options.what == "image":
            write_image(release, options.output)
        else:
            write(options.output / "image-root.tar", image.root_tree(release).tar())


if __name__ == "__main__":
    try:
        main()
    except (contents.Error, OSError) as error:
        sys.exit(f"dist: {error}")
