"""The settings that widely used installers give etcd start a node, also when it restarts.

The tests have a network of their own, so the table can use etcd's ports. 127.0.0.2 stands for the
machine's address. etcd_command_test.py covers kubeadm and Debian's unit.
"""
import http.client
import json
import pathlib
import shutil
import unittest

from fixture import LIVENESS_DEADLINE, NODE, Case, isolate, until

setUpModule = isolate

HOST = "127.0.0.2"


def member(scheme, listen=HOST):
    return (f"name=one data-dir=data listen-client-urls={scheme}://{listen}:2379 listen-peer-urls={scheme}://{listen}:2380 "
            f"advertise-client-urls={scheme}://{HOST}:2379 initial-advertise-peer-urls={scheme}://{HOST}:2380 "
            f"initial-cluster=one={scheme}://{HOST}:2380 ")


PLAIN, SECURE = member("http"), member("https")
KEYS = "cert-file=node.crt key-file=node.key peer-cert-file=node.crt peer-key-file=node.key "
CAS = "trusted-ca-file=ca.crt peer-trusted-ca-file=ca.crt "
MUTUAL = KEYS + CAS + "client-cert-auth=true peer-client-cert-auth=true "
ANY_CLIENT = "listen-client-urls=http://0.0.0.0:2379 advertise-client-urls=http://0.0.0.0:2379 "
ECDSA = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"

# The installer, how it passes the settings, and the settings. A later setting replaces an earlier one.
INSTALLERS = [
    ("Kubespray", "variables", SECURE + MUTUAL + "metrics=basic election-timeout=5000 heartbeat-interval=250 proxy=off "
     "initial-cluster-token=k8s_etcd auto-compaction-retention=8 snapshot-count=100000 peer-client-cert-auth=True"),
    ("a hardened Kubernetes", "variables", SECURE + MUTUAL + "tls-min-version=TLS1.2 tls-max-version=TLS1.2 "
     f"cipher-suites=TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA,{ECDSA},TLS_ECDHE_ECDSA_WITH_RC4_128_SHA,TLS_RSA_WITH_AES_256_CBC_SHA"),
    ("KubeKey", "variables", SECURE + MUTUAL + "proxy=off enable-v2=true auto-compaction-retention=8 metrics=basic"),
    ("kOps", "variables", member("https", "0.0.0.0") + MUTUAL + "enable-v2=false strict-reconfig-check=true logger=zap "
     "log-outputs=stdout listen-metrics-urls=http://0.0.0.0:8081 experimental-initial-corrupt-check=true"),
    ("Talos", "flags", member("https", "[::]") + MUTUAL + "auto-tls=false peer-auto-tls=false "
     "experimental-initial-corrupt-check=true experimental-watch-progress-notify-interval=5s "
     "experimental-compact-hash-check-enabled=true"),
    ("KubeOne", "flags", SECURE + MUTUAL + "experimental-compact-hash-check-enabled=true "
     f"experimental-corrupt-check-time=240m cipher-suites={ECDSA}"),
    ("OpenShift", "flags", member("https", "0.0.0.0") + MUTUAL + "logger=zap log-level=info metrics=extensive "
     f"listen-client-urls=https://0.0.0.0:2379,unixs://{HOST}:0 listen-metrics-urls=https://0.0.0.0:9978 "
     "enable-pprof=true socket-reuse-address=true experimental-max-learners=3 experimental-warning-apply-duration=200ms "
     f"cipher-suites={ECDSA},TLS_AES_128_GCM_SHA256,TLS_CHACHA20_POLY1305_SHA256 quota-backend-bytes=8589934592"),
    ("k3s and RKE2", "file", SECURE + MUTUAL + "listen-client-http-urls=https://127.0.0.1:2382 heartbeat-interval=500 "
     "listen-metrics-urls=http://127.0.0.1:2381 election-timeout=5000 snapshot-count=10000 logger=zap "
     'log-outputs=["stderr"] experimental-initial-corrupt-check=true socket-options={"reuse-address":true,"reuse-port":true} '
     "experimental-watch-progress-notify-interval=5000000000"),
    ("Gardener", "file", KEYS + "trusted-ca-file=ca.crt client-cert-auth=true auto-tls=false name=etcd-main data-dir=data/new.etcd "
     "listen-client-urls=https://0.0.0.0:2379 advertise-client-urls=https://0.0.0.0:2379 initial-cluster-token=new "
     "initial-cluster-state=new snapshot-count=75000 quota-backend-bytes=8589934592 metrics=basic enable-v2=false"),
    ("Pigsty", "file", SECURE + KEYS + CAS + 'quota-backend-bytes=17179869184 auto-compaction-mode=periodic log-format=json '
     'auto-compaction-retention=24h log-outputs=["etcd.log"] enable-log-rotation=true'),
    ("Autobase", "variables", PLAIN + "election-timeout=5000 heartbeat-interval=1000 auto-compaction-retention=1 "
     "initial-election-tick-advance=false initial-cluster-token=etcd-postgres-cluster"),
    ("guides for Patroni", "variables", member("http", "0.0.0.0") + "election-timeout=10000 heartbeat-interval=2000 "
     "initial-election-tick-advance=false enable-v2=true log-output=etcd.log"),
    ("Kolla Ansible", "variables", PLAIN + "logger=zap log-outputs=stderr,etcd.log cert-file= key-file= peer-cert-file="),
    ("Kolla Ansible with TLS", "variables", SECURE + KEYS + "logger=zap log-outputs=stderr,etcd.log"),
    ("Bitnami with APISIX", "variables", ANY_CLIENT + "enable-v2=true data-dir=data root-password=x daemon-user=etcd "
     "on-k8s=no start-from-snapshot=no disaster-recovery=no conf-file=etcd.yaml cluster-domain= auto-tls=false"),
    ("Bitnami's chart", "variables", member("http", "0.0.0.0") + "log-level=info initial-cluster-token=etcd-cluster-k8s "
     "auth-token=jwt,priv-key=node.key,sign-method=RS256,ttl=10m"),
    ("Milvus", "flags", ANY_CLIENT + "advertise-client-urls=http://127.0.0.1:2379 data-dir=data snapshot-count=50000 "
     "auto-compaction-mode=revision auto-compaction-retention=1000 quota-backend-bytes=4294967296"),
    ("Vitess", "flags", f"enable-v2=true data-dir=data/ listen-client-urls=http://{HOST}:2379 "
     f"advertise-client-urls=http://{HOST}:2379"),
    ("RHEL", "variables", ANY_CLIENT + "name=default data-dir=data/default.etcd cors= wal-dir= max-snapshots=5 max-wals=5 "
     "quota-backend-bytes=0 max-request-bytes=1572864 grpc-keepalive-min-time=5s grpc-keepalive-interval=2h0m0s "
     "grpc-keepalive-timeout=20s discovery= discovery-fallback=proxy discovery-srv= strict-reconfig-check=true "
     "initial-cluster=default=http://localhost:2380 enable-v2=true proxy=off proxy-failure-wait=5000 debug=false "
     "proxy-read-timeout=0 log-package-levels= log-output=default auto-compaction-retention=0"),
    ("RHEL with a name", "variables", ANY_CLIENT + "name=db1 data-dir=data initial-cluster=default=http://localhost:2380"),
    ("etcd's release notes", "flags", member("http", "0.0.0.0").replace(HOST, "0.0.0.0") + "log-outputs=stderr logger=zap"),
    ("etcd's sample file", "file", ANY_CLIENT + "name=default data-dir=null wal-dir=null cors=null discovery=null "
     "discovery-fallback=proxy discovery-srv=null initial-cluster=null strict-reconfig-check=false enable-v2=true "
     "enable-pprof=true proxy=off cert-file=null peer-cert-file=null self-signed-cert-validity=1 log-level=debug "
     f'force-new-cluster=false tls-min-version=TLS1.2 tls-max-version=TLS1.3 cipher-suites={json.dumps(ECDSA.split(","), separators=",:")}'),
]
TLS_SETTINGS = {"cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls"}


def as_file(settings):
    result = {}
    for name, text in settings.items():
        section, key = result, name.removeprefix("peer-")
        if key in TLS_SETTINGS:
            section = result.setdefault("client-transport-security" if key == name else "peer-transport-security", {})
        try:
            section[key if key in TLS_SETTINGS else name] = json.loads(text)
        except ValueError:
            section[key if key in TLS_SETTINGS else name] = text
    return json.dumps(result)


class Installers(Case):
    def setUp(self):
        super().setUp()
        self.env = {name: value for name, value in self.env.items() if not name.startswith("ETCD")}
        self.env.update(METASTORE_MEMORY_DIR=self.dir, METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE)

    def command(self, form, text):
        settings = dict(setting.split("=", 1) for setting in text.split())
        if form == "flags":
            return [NODE, "etcd", *(f"--{name}={value}" for name, value in settings.items())]
        if form == "file":
            pathlib.Path(self.dir, "etcd.yml").write_text(as_file(settings))
            return [NODE, "etcd", "--config-file=etcd.yml"]
        return ["env", *(f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in settings.items()), NODE, "etcd"]

    def test_every_installer(self):
        request = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
        self.execute(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.crt")
        self.execute(*request, "-subj", "/CN=node", "-keyout", "node.key", "-out", "node.crt", "-CA", "ca.crt", "-CAkey",
                     "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=IP:{HOST},IP:127.0.0.1")
        for name, form, settings in INSTALLERS:
            client = [f"-ehttps://{HOST}:2379", "--cacert=ca.crt", "--cert=node.crt", "--key=node.key"] \
                if "https:" in settings else [f"-e{HOST}:2379"]
            with self.subTest(name):
                for request in ("put", "/installer", name), ("get", "/installer"):
                    node = self.spawn(*self.command(form, settings))
                    try:
                        until(lambda: node.poll() is not None or
                              self.spawn(NODE, "metastorectl", *client, "--timeout=1", *request).status() == 0)
                        node.log.seek(0)
                        self.assertIsNone(node.poll(), node.log.read())
                    finally:
                        self.kill(node)
            for directory in "data", "default.etcd":
                shutil.rmtree(f"{self.dir}/{directory}", ignore_errors=True)

    def send(self, method, path, body=None):
        connection = http.client.HTTPConnection(HOST, 2379)
        self.addCleanup(connection.close)
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()

    def test_v2_requests_fail_and_say_why(self):
        node = self.start_server(*self.command("flags", PLAIN + "enable-v2=true"))
        node.log.seek(0)
        self.assertRegex(node.log.read().decode(), '"warn".*v2 API')
        until(lambda: self.send("GET", "/readyz")[0] == 200)
        for request in [("GET", "/v2/machines"), ("GET", "/v2/members"), ("GET", "/v2/stats/self"), ("GET", "/v2/keys/"),
                        ("GET", "/v2/keys/a?quorum=false&recursive=true"), ("GET", "/v2/keys/a?wait=true"),
                        ("PUT", "/v2/keys/a", "value=1"), ("PUT", "/v2/keys/a", "ttl=30&value=1"),
                        ("PUT", "/v2/keys/a?ttl=30", "value=1"), ("PUT", "/v2/keys/a?prevExist=false", "value=1"),
                        ("PUT", "/v2/keys/a", "dir=true"), ("POST", "/v2/keys/queue", "value=1"), ("DELETE", "/v2/keys/a"),
                        ("POST", "/v2/members", "{}"), ("PUT", "/v2/members/1", '{"peerURLs":[]}'),
                        ("PUT", "/v2/auth/enable"), ("PUT", "/v2/auth/users/a", '{"user":"a","password":"b"}')]:
            with self.subTest(request):
                status, body = self.send(*request)
                self.assertEqual(status, 404)
                self.assertIn("v2 API", json.loads(body)["message"])
        self.assertEqual(json.loads(self.send("GET", "/v2/?prefix=true")[1]), [])

        # These paths remain keys for everybody else.
        for key, value in ("/v2/keys/a", "1"), ("/v2/members", "[]"), ("/v2/keyset", "value=1"), ("/v2", ""):
            self.assertEqual([self.send("PUT", key, value), self.send("GET", key), self.send("DELETE", key)],
                             [(204, ""), (200, value), (204, "")])
