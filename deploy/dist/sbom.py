"""Writes the software bill of materials in SPDX 2.3 format."""
import hashlib
import json
import platform
import re
import sys
import urllib.parse

PUBLIC_DOMAIN = {
    "licenseId": "LicenseRef-public-domain",
    "name": "Public domain",
    "extractedText": "The authors have put this software into the public domain.",
}


def spdx_id(name):
    return "SPDXRef-" + re.sub(r"[^A-Za-z0-9.]", "-", name)


def describe_package(package):
    """Returns the SPDX entry of a bundled Debian package."""
    if package.license is None:
        print(f"warning: the SBOM names no license for {package.name}; add {package.source} to "
              "LICENSES in deploy/dist/contents.py", file=sys.stderr)
    vendor = platform.freedesktop_os_release()["ID"]
    name, version = (urllib.parse.quote(text, safe=":") for text in (package.name, package.version))
    return {
        "SPDXID": spdx_id(package.name),
        "name": package.name,
        "versionInfo": package.version,
        "supplier": f"Organization: {vendor.capitalize()}",
        "sourceInfo": f"built package from: {package.source} {package.source_version}",
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "licenseDeclared": package.license or "NOASSERTION",
        "externalRefs": [{
            "referenceCategory": "PACKAGE-MANAGER",
            "referenceType": "purl",
            "referenceLocator": f"pkg:deb/{vendor}/{name}@{version}?arch={package.architecture}&upstream={package.source}",
        }],
    }


def describe_artifact(path, version):
    """Returns the SPDX entry of a file of the release."""
    return {
        "SPDXID": spdx_id(path.name),
        "name": path.name.split("_")[0] if path.suffix == ".deb" else "metastore",
        "versionInfo": version,
        "packageFileName": path.name,
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "licenseDeclared": "Apache-2.0",
        "checksums": [{"algorithm": "SHA256", "checksumValue": hashlib.sha256(path.read_bytes()).hexdigest()}],
    }


def document(release, artifacts):
    """Returns the SBOM. artifacts maps the path of each file to the packages that it bundles."""
    packages = [describe_artifact(path, release.version) for path in artifacts]
    packages += map(describe_package, sorted(set().union(*artifacts.values())))
    relations = [("DOCUMENT", "DESCRIBES", path.name) for path in artifacts]
    relations += [(path.name, "CONTAINS", package.name) for path, bundled in artifacts.items() for package in bundled]
    # SPDX requires a unique namespace. A hash is unique, and unlike a random ID it is reproducible.
    unique = hashlib.sha256(json.dumps(packages).encode()).hexdigest()
    return json.dumps({
        "spdxVersion": "SPDX-2.3",
        "SPDXID": spdx_id("DOCUMENT"),
        "dataLicense": "CC0-1.0",
        "name": f"metastore-{release.version}-{release.architecture}",
        "documentNamespace": f"https://spdx.org/spdxdocs/metastore-{release.version}-{unique}",
        "creationInfo": {"created": release.timestamp, "creators": [f"Tool: metastore-dist-{release.version}"]},
        "packages": packages,
        "hasExtractedLicensingInfos": [PUBLIC_DOMAIN],
        "relationships": [
            {"spdxElementId": spdx_id(subject), "relationshipType": kind, "relatedSpdxElement": spdx_id(other)}
            for subject, kind, other in relations],
    }, indent=2).encode() + b"\n"
