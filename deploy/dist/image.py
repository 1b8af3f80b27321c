"""Builds the container image: its root file system, and the archive that container tools load."""
import hashlib
import json
import re
import tarfile
from pathlib import Path

import contents
from tree import Tree, compress

CONTAINERFILE = Path(__file__).parent.parent / "Containerfile"
MEDIA_TYPE = "application/vnd.oci.image."

ETC = {
    "passwd": "root:x:0:0::/:/sbin/nologin\nnonroot:x:65532:65532::/:/sbin/nologin\n",
    "group": "root:x:0:\nnonroot:x:65532:\n",
    "hosts": "127.0.0.1 localhost\n::1 localhost\n",
    "resolv.conf": "",
    # These two sources are built into glibc, and need no NSS module.
    "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}


def root_tree(release):
    """Returns the root file system."""
    tree = Tree(release.epoch)
    tree.add_file("usr/local/bin/metastore", release.executable.read_bytes(), 0o755)
    tree.add_link("usr/local/bin/metastorectl", "metastore")
    tree.add_link("usr/local/bin/etcd", "metastore")

    tree.add_link("lib", "usr/lib")
    loader = Path(re.search(r"interpreter: (\S+)\]", contents.run("readelf", "--segments", release.executable))[1])
    directory = next(library.path.parent.name for library in release.libraries if library.name == "libc.so.6")
    for library in release.libraries:
        if library.name == loader.name:
            tree.add_file(re.sub("^/lib/", "/usr/lib/", str(loader))[1:], library.path.read_bytes(), 0o755)
        else:
            tree.add_file(f"usr/lib/{directory}/{library.name}", library.path.read_bytes())

    for name, text in ETC.items():
        tree.add_file(f"etc/{name}", text)
    tree.add_file("etc/ssl/certs/ca-certificates.crt", contents.certificate_authorities())
    tree.add_link("usr/lib/ssl/cert.pem", "/etc/ssl/certs/ca-certificates.crt")
    for name in ("dev", "proc", "run", "sys"):
        tree.add_directory(name)
    # A new volume inherits the mode of the data directory, so that any user can write to the volume.
    for name in ("tmp", "var/tmp", "var/lib/metastore"):
        tree.add_directory(name, 0o1777)

    for name, text in release.license_files(release.image_packages).items():
        tree.add_file(f"usr/share/doc/metastore/{name}", text)
    # Vulnerability scanners identify the libraries by these files.
    tree.add_file("etc/os-release", Path("/usr/lib/os-release").read_bytes())
    for package in release.image_packages:
        tree.add_file(
            f"var/lib/dpkg/status.d/{package.name}",
            f"Package: {package.name}\nStatus: install ok installed\nArchitecture: {package.architecture}\n"
            f"Source: {package.source} ({package.source_version})\nVersion: {package.version}\n")
    return tree


def runtime_settings():
    """Reads the settings from the last stage of the Containerfile, so that both images have the same."""
    settings = {"Env": [], "ExposedPorts": {}, "Volumes": {}, "Labels": {}}
    last_stage = CONTAINERFILE.read_text().rsplit("\nFROM ", 1)[1]
    for instruction, value in re.findall(r"^([A-Z]+) (.*)", last_stage, re.MULTILINE):
        if instruction in ("ENTRYPOINT", "CMD"):
            settings[instruction.capitalize()] = json.loads(value)
        elif instruction == "WORKDIR":
            settings["WorkingDir"] = value
        elif instruction == "ENV":
            settings["Env"].append(value)
        elif instruction == "EXPOSE":
            settings["ExposedPorts"].update({f"{port}/tcp": {} for port in value.split()})
        elif instruction == "VOLUME":
            settings["Volumes"][value] = {}
        elif instruction == "LABEL":
            name, text = value.split("=", 1)
            settings["Labels"][name] = json.loads(text)
        elif instruction != "COPY":
            raise contents.Error(f"{CONTAINERFILE}: instruction {instruction} is not supported in the last stage")
    return settings


def encode(document):
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def path_of(descriptor):
    return "blobs/" + descriptor["digest"].replace(":", "/")


def add_blob(tree, kind, data):
    descriptor = {"mediaType": MEDIA_TYPE + kind, "digest": digest(data), "size": len(data)}
    tree.add_file(path_of(descriptor), data)
    return descriptor


def index_of(manifests):
    return encode({"schemaVersion": 2, "mediaType": MEDIA_TYPE + "index.v1+json", "manifests": manifests})


def archive(release):
    """Returns an OCI image layout as a tar archive. It also has the manifest that `docker load` reads."""
    tree = Tree(release.epoch)
    settings = runtime_settings()
    settings["Labels"]["org.opencontainers.image.version"] = release.version
    platform = {"os": "linux", "architecture": release.architecture}
    root = root_tree(release).tar()
    layer = add_blob(tree, "layer.v1.tar+gzip", compress(root))
    config = add_blob(tree, "config.v1+json", encode({
        **platform,
        "created": release.timestamp,
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [digest(root)]},
        "history": [{"created": release.timestamp, "created_by": "make image"}],
    }))
    manifest = add_blob(tree, "manifest.v1+json", encode(
        {"schemaVersion": 2, "mediaType": MEDIA_TYPE + "manifest.v1+json", "config": config, "layers": [layer]}))

    name = f"metastore:{release.version}"
    names = {"io.containerd.image.name": f"docker.io/library/{name}", "org.opencontainers.image.ref.name": release.version}
    tree.add_file("oci-layout", encode({"imageLayoutVersion": "1.0.0"}))
    tree.add_file("index.json", index_of([{**manifest, "platform": platform, "annotations": names}]))
    tree.add_file("manifest.json", encode([{"Config": path_of(config), "RepoTags": [name], "Layers": [path_of(layer)]}]))
    return tree.tar()


def combine(paths, epoch):
    """Returns an OCI image layout with one multi-architecture image. `paths` are results of archive()."""
    tree, manifests = Tree(epoch), []
    for path in paths:
        with tarfile.open(path) as single:
            for member in single:
                if member.isfile() and member.name.startswith(("blobs/", "oci-layout")):
                    tree.add_file(member.name, single.extractfile(member).read())
            manifest, = json.load(single.extractfile("index.json"))["manifests"]
        names = manifest.pop("annotations")
        manifests.append(manifest)
    index = add_blob(tree, "index.v1+json", index_of(manifests))
    tree.add_file("index.json", index_of([{**index, "annotations": names}]))
    return tree.tar()
