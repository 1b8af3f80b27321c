"""Runs a release with certificates, authentication and encrypted backups, while clients write.

cert-manager does not run. Instead, issue() creates the Secret of each Certificate with openssl.
"""
import json
import os
import ssl
import subprocess

from control_plane import CHART, NAMESPACE, Cache, api, helm, kubectl
from harness import DIR, ENGINE, METASTORECTL, log, main, run, wait_for
from kubelet import claim_path
from load import Client
from release import (NAME, State, back_up_three_times_and_keep_two, client, create_secret, install,
                     lose_the_volume_of_pod, members, metastorectl, restart_one_by_one, restore, scale_to, startup,
                     upgrade, verify)

CERTIFICATES = f"/apis/cert-manager.io/v1/namespaces/{NAMESPACE}/certificates"
PASSWORD = os.urandom(16).hex()
VALUES = {
    "storage": ENGINE, "clusterKey": {"enabled": False},
    "podSecurityContext": {"runAsUser": 1000660000, "runAsGroup": 0, "fsGroup": 1000660000},
    "tls": {"client": {"enabled": True, "requireCertificate": True}, "peer": {"enabled": True},
            "certManager": {"enabled": True}},
    "backup": {"enabled": True, "keep": 2, "schedule": "0 0 29 2 *", "keySecret": "backup-key"}}


def sign(name, common_name, *extensions):
    """Creates NAME.crt and NAME.key, and returns their paths. The name "ca" creates the CA."""
    paths = f"{DIR}/{name}.crt", f"{DIR}/{name}.key"
    issuer = [] if name == "ca" else ["-CA", f"{DIR}/ca.crt", "-CAkey", f"{DIR}/ca.key", "-addext",
                                      "basicConstraints=CA:FALSE"]
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "90",
        "-subj", "/O=metastore" + (f"/CN={common_name}" if common_name else ""), "-out", paths[0], "-keyout", paths[1],
        *issuer, *(word for extension in extensions for word in ("-addext", extension)))
    return paths


def issue(certificate):
    spec = certificate["spec"]
    if spec.get("isCA"):
        return
    names = [f"DNS:{name}" for name in spec.get("dnsNames", [])] + [f"IP:{ip}" for ip in spec.get("ipAddresses", [])]
    usages = [usage.replace(" auth", "Auth") for usage in spec["usages"] if usage.endswith(" auth")]
    cert, key = sign(spec["secretName"], spec.get("commonName"), "extendedKeyUsage=" + ",".join(usages),
                     "keyUsage=digitalSignature", *["subjectAltName=" + ",".join(names)] * bool(names))
    manifest = kubectl("create", "secret", "generic", spec["secretName"], f"--from-file=tls.crt={cert}",
                       f"--from-file=tls.key={key}", f"--from-file=ca.crt={DIR}/ca.crt",
                       "--dry-run=client", "--output=json")
    kubectl("apply", "--server-side", "--filename=-", stdin=manifest)


def bootstrap_three():
    sign("ca", "ca", "keyUsage=keyCertSign")
    Cache(CERTIFICATES, issue)
    create_secret("backup-key", **{"backup.key": os.urandom(32).hex()})
    client.tls = ssl.create_default_context(cafile=f"{DIR}/ca.crt")
    client.tls.load_cert_chain(*sign("app", "app"))
    return install(VALUES)


def clients_need_a_certificate():
    anonymous = Client(client.name, client.addresses, ssl.create_default_context(cafile=f"{DIR}/ca.crt"))
    try:
        response = anonymous.request("GET", "/missing")
    except OSError as error:
        return f"a client without one gets {type(error).__name__}"
    raise AssertionError(response)


def enable_authentication():
    metastorectl("user", "add", "root", stdin=PASSWORD + "\n")
    metastorectl("user", "add", "backup", "--no-password")
    metastorectl("user", "grant-role", "backup", "root")
    client.log_in("root", PASSWORD)
    metastorectl("auth", "enable")
    assert Client(client.name, client.addresses, client.tls).request("GET", "/missing")[0] == 403
    assert f"{NAME}-2" in metastorectl("status")
    return verify()


def renew_the_certificates():
    def served(pod):
        connection = client.connect(pod.sandbox.address)
        with connection.sock as tls:
            return tls.getpeercert()["serialNumber"]

    before = {pod: served(pod) for pod in members()}
    for certificate in api.call("GET", CERTIFICATES)["items"]:
        issue(certificate)
    wait_for("the members use the new certificate", lambda: all(served(pod) != old for pod, old in before.items()))
    assert members() == list(before)
    return "no restart; " + verify()


def back_up_with_a_password():
    create_secret("root", password=PASSWORD)
    metastorectl("--user=root", "--password-file=-", "user", "delete", "backup", stdin=PASSWORD + "\n")
    upgrade("backup.user=root", "backup.passwordSecret=root")
    summary = back_up_three_times_and_keep_two()
    result = subprocess.run([METASTORECTL, "check", State.backup_file], cwd=claim_path(f"{NAME}-backup"),
                            capture_output=True, text=True, check=False)
    assert result.returncode != 0 and "encrypted" in result.stdout + result.stderr, result
    return summary


def restore_with_existing_secrets():
    return restore(VALUES | {
        "auth": {"rbac": {"existingSecret": "root", "existingSecretPasswordKey": "password"}},
        "tls": {"client": {"enabled": True, "requireCertificate": True, "existingSecret": f"{NAME}-server-tls"},
                "peer": {"enabled": True, "existingSecret": f"{NAME}-peer-tls"}},
        "backup": VALUES["backup"] | {"certificateSecret": f"{NAME}-backup-tls"}})


def declare_tenants():
    def quotas():
        rows = metastorectl("--user=root", "--password-file=-", "--json", "tenant", "list", stdin=PASSWORD + "\n")
        return {row["name"]: row["quota_keys"] for row in map(json.loads, rows.splitlines())}

    before = members()
    for keys in 5, 2000000:
        upgrade("tenants.defaults.keys=7,tenants.defaults.auto=true,tenants.declared.green.quota=1GiB",
                f"tenants.declared.blue.user=blue,tenants.declared.blue.keys={keys}")
        wait_for("the tenants exist", lambda keys=keys: quotas() == {"blue": keys, "green": 7})
    assert members() == before
    return "no restart; " + verify()


def switch_to_a_cluster_key():
    for setting in ("clusterKey.enabled=true", "tls.peer.enabled=false,tls.peer.existingSecret="):
        helm("upgrade", NAME, CHART, "--reuse-values", f"--set={setting}")
        kubectl("rollout", "status", f"statefulset/{NAME}")
    assert "authentication=cluster-key" in log(f"{NAME}-0")
    return verify()


main(startup, bootstrap_three, clients_need_a_certificate, enable_authentication, (scale_to, 5), (scale_to, 3),
     (lose_the_volume_of_pod, 1), renew_the_certificates, restart_one_by_one, back_up_three_times_and_keep_two,
     back_up_with_a_password, restore_with_existing_secrets, declare_tenants, switch_to_a_cluster_key, (scale_to, 1))
