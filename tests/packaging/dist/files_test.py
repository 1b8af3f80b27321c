"""Checks the files of the release without starting a node."""
import io
import json
import platform
import re
import tarfile
import tempfile
import unittest
from pathlib import Path

from container import DIST, dist_file, run, unpack_image

ARCHITECTURES = [path.name.split("-")[2].split(".")[0] for path in DIST.glob("*.spdx.json")]
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}


def image_layer():
    """Returns the image's only layer, uncompressed."""
    with tarfile.open(dist_file("*.oci.tar")) as image:
        layer, = json.load(image.extractfile("manifest.json"))[0]["Layers"]
        return tarfile.open(fileobj=io.BytesIO(image.extractfile(layer).read()))


class FilesTest(unittest.TestCase):
    def test_checksums_cover_every_file(self):
        checked = re.findall(r"(.*): OK", run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=DIST, env={"LC_ALL": "C"}))
        self.assertCountEqual([*checked, "SHA256SUMS"], [path.name for path in DIST.iterdir()])
        self.assertEqual(len(checked), 3 + 4 * len(ARCHITECTURES))

    def test_image_is_under_60_mb_even_when_unpacked(self):
        self.assertLess(sum(member.size for member in image_layer()), 60e6)

    def test_image_is_valid_in_both_formats(self):
        with tempfile.TemporaryDirectory() as directory:
            root, _ = unpack_image(Path(directory))
            self.assertTrue((root / "usr/local/bin/etcd").is_file())
            image = dist_file("*.oci.tar")
            name = f"metastore:{image.name.split('-')[1]}"
            run("skopeo", "--insecure-policy", "copy", f"docker-archive:{image}:{name}", f"dir:{directory}/docker")

    def test_every_architecture_loads_in_its_image_from_the_index(self):
        index, = set(DIST.glob("*.oci.tar")) - set(DIST.glob("*-*-*.oci.tar"))
        for architecture in ARCHITECTURES:
            with self.subTest(architecture), tempfile.TemporaryDirectory() as directory:
                root, _ = unpack_image(Path(directory), index, architecture)
                run("tar", "-xf", dist_file("*.tar.gz", architecture), "--strip-components=1", "-C", directory)
                run("dpkg-deb", "--extract", dist_file(".deb", architecture), directory)
                for program in "root/usr/local/bin", "bin", "usr/bin":
                    self.assertIn("cluster versions", run(f"qemu-{MACHINES[architecture]}-static", "-L", root,
                                                          f"{directory}/{program}/metastore", "--version"))
                self.assertRegex(run("dpkg-deb", "--field", dist_file(".deb", architecture), "Depends"),
                                 r"libc6 \(>= .*liblmdb0")

    def test_name_of_the_tarball_states_a_newer_glibc(self):
        for tarball in DIST.glob("*.tar.gz"):
            with tempfile.TemporaryDirectory() as directory:
                run("tar", "-xf", tarball, "--strip-components=1", "-C", directory)
                symbols = run("objdump", "-T", f"{directory}/bin/metastore", *Path(directory).glob("lib/metastore/*.so*"))
            minor = max(map(int, re.findall(r"UND.*GLIBC_2\.(\d+)", symbols)))
            self.assertEqual(re.findall(r"glibc2\.(\d+)", tarball.name), [str(minor)] if minor > 34 else [])
            if platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm":
                self.assertLessEqual(minor, 34)

    def test_sbom_and_licenses_cover_every_library(self):
        sbom = json.loads(dist_file("*.spdx.json").read_text())
        packages = {package["SPDXID"]: package for package in sbom["packages"]}
        self.assertNotIn("NOASSERTION", [package["licenseDeclared"] for package in packages.values()])
        with tarfile.open(dist_file("*.tar.gz")) as tarball:
            archives = {"*.tar.gz": tarball.getnames(), "*.oci.tar": image_layer().getnames()}
        for pattern, paths in archives.items():
            artifact, = (key for key, package in packages.items() if package.get("packageFileName") == dist_file(pattern).name)
            listed = {packages[relation["relatedSpdxElement"]]["name"]: packages[relation["relatedSpdxElement"]]["versionInfo"]
                      for relation in sbom["relationships"] if relation["spdxElementId"] == artifact}
            self.assertTrue(any("h2o" in name for name in listed), listed)
            for name in listed:
                self.assertTrue(any(path.endswith(f"/licenses/{name}/copyright") for path in paths), name)
            libraries = [Path(path).name for path in paths if re.search(r"\.so[.\d]*$", path)]
            self.assertGreater(len(libraries), 10)
            installed = [name for name in listed if name != "h2o"]  # h2o is the source of a static libh2o
            versions = run("dpkg-query", "--show", "--showformat=${Package} ${Version}\n", *installed)
            self.assertEqual(dict(map(str.split, versions.splitlines())), {name: listed[name] for name in installed})
            files = {Path(path).name for path in run("dpkg-query", "--listfiles", *installed).splitlines()}
            self.assertLessEqual(set(libraries), files | {"libarc4random.so"})
