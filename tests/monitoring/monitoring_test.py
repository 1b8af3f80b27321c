"""Checks the alert rules and the dashboard with promtool, and with a Prometheus that scrapes a cluster.

Run it with `make test-monitoring`, which puts both programs on the PATH.
"""
import contextlib
import json
import pathlib
import re
import time
import urllib.error
import urllib.parse
import urllib.request

from fixture import TIMEOUT_S, ApiCase, b64, free_ports

MONITORING = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "monitoring"
ALERTS = MONITORING / "alerts.yaml"
DASHBOARD = json.loads((MONITORING / "dashboard.json").read_text())
# The job's name does not contain "metastore", so the rules must recognize the nodes by their metrics.
VARIABLES = {"$job": "db", "$namespace": ".*", "$instance": ".*", "$__rate_interval": "1m"}
# A busy test machine can have a slow or nearly full disk.
MACHINE_ALERTS = {"MetastoreDiskSpaceLow", "MetastoreSlowFsync", "MetastoreSlowRequests"}


def expand(query):
    return re.sub(r"\$\w+", lambda match: VARIABLES[match[0]], query)


class Rules(ApiCase):
    def test_unit_tests_pass_and_cover_every_alert(self):
        tests = MONITORING / "alerts_test.yaml"
        self.execute("promtool", "check", "rules", ALERTS)
        self.execute("promtool", "test", "rules", tests)
        self.assertEqual(set(re.findall(r'alertname="(\w+)"', tests.read_text())),
                         set(re.findall(r"alert: (\w+)", ALERTS.read_text())))


class Cluster(ApiCase):
    def setUp(self):
        super().setUp()
        backups = pathlib.Path(self.dir, "backups")
        backups.mkdir()
        self.nodes = self.start_cluster(3, "--election-timeout=1000", f"--backup-dir={backups}")
        self.node = self.nodes[0]
        self.address = f"127.0.0.1:{free_ports(1)[0]}"
        config = pathlib.Path(self.dir, "prometheus.yaml")
        config.write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(ALERTS)],
            "scrape_configs": [{"job_name": "db", "static_configs": [{"targets": [n.url for n in self.nodes]}]}],
        }))
        self.spawn("prometheus", f"--config.file={config}", f"--web.listen-address={self.address}",
                   f"--storage.tsdb.path={self.dir}/tsdb")
        self.eventually(self.is_scraping, True)

    def api(self, path, **query):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with opener.open(url, timeout=TIMEOUT_S) as response:
            return json.load(response)["data"]

    def query(self, expression):
        """Returns the values of an instant query, without those that a graph would not show."""
        return [row["value"][1] for row in self.api("query", query=expression)["result"] if row["value"][1] != "NaN"]

    def is_scraping(self):
        with contextlib.suppress(urllib.error.URLError, ConnectionError):  # Prometheus is still starting
            return self.query("count(count_over_time(metastore_build_info[1m]) > 1)") == ["3"]

    def eventually(self, function, expected):
        deadline = time.monotonic() + TIMEOUT_S
        while (actual := function()) != expected and time.monotonic() < deadline:
            time.sleep(0.2)
        self.assertEqual(actual, expected)

    def active_alerts(self):
        """Returns the names of the alerts whose condition holds, even if its duration has not passed."""
        alerts = self.api("alerts")["alerts"]
        for alert in alerts:
            self.assertNotRegex(alert["annotations"]["description"], "<error|<no value>|  ")
        return {alert["labels"]["alertname"] for alert in alerts} - MACHINE_ALERTS

    def test_every_dashboard_query_returns_data(self):
        def empty_queries():
            self.send("PUT", "/key", "value")
            self.call("kv/range", key=b64("/key"))
            return [query for query in queries if not self.query(query)]

        queries = [expand(target["expr"]) for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
        for variable in DASHBOARD["templating"]["list"]:
            if variable["type"] == "query":
                queries.append(expand(re.fullmatch(r"label_values\((.*), \w+\)", variable["query"])[1]))
        self.assertGreater(len(queries), 30)
        self.eventually(empty_queries, [])

    def test_alerts_follow_the_loss_of_members(self):
        self.eventually(lambda: self.query("min(metastore_cluster_failure_tolerance)"), ["1"])
        self.eventually(self.active_alerts, set())
        one_down = {"MetastoreNodeDown", "MetastoreMemberUnreachable", "MetastoreNoFailureTolerance"}
        self.kill(self.nodes[2])
        self.eventually(self.active_alerts, one_down)
        self.kill(self.nodes[1])
        self.eventually(lambda: self.active_alerts() - {"MetastoreFrequentLeaderChanges"},
                        one_down | {"MetastoreNoLeader"})
        self.kill(self.nodes[0])
        self.eventually(lambda: "MetastoreClusterDown" in self.active_alerts(), True)
        for group in self.api("rules")["groups"]:
            self.assertEqual([rule["name"] for rule in group["rules"] if rule["health"] != "ok"], [])
