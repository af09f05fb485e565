"""A real Prometheus with the shipped scrape job and alerts, against three nodes with TLS."""

import json
import re
from pathlib import Path
from typing import Any

from tools.stress.clients.dev_cluster import DevCluster
from tools.stress.deploy.processes import CONFIGS, DYNAFS, curl, run, start, wait_until

ADDRESS = "127.0.0.1:9090"
SOURCE = CONFIGS / "monitoring"
#: What Grafana would substitute.
VARIABLES = {"$job": "dynafs", "$instance": ".*", "$__rate_interval": "1m"}
SELECTOR = re.compile(r"\b(?:dynafs_\w+|up\b)(?:\{[^}]*\})?")


def _api(path: str, *options: str) -> Any:
    return json.loads(curl(f"http://{ADDRESS}/api/v1/{path}", *options))["data"]


def _series(query: str) -> list[dict[str, str]]:
    """Return the labels of each series in a query's result."""
    for name, value in VARIABLES.items():
        query = query.replace(name, value)
    return [one["metric"] for one in _api("query", "--data-urlencode", f"query={query}")["result"]]


def _firing() -> set[str]:
    return {one["alertname"] for one in _series('ALERTS{alertstate="firing"}')}


def _start_prometheus(cluster: DevCluster, work: Path) -> None:
    """Follow the documented setup, with shorter intervals and delays."""
    authority = Path(cluster.exports["AWS_CA_BUNDLE"])
    access = {**cluster.exports, "DYNAFS_URL": cluster.urls[1], "DYNAFS_CA": str(authority)}
    created = run(*DYNAFS, "key", "create", "prometheus", "--cluster", "inspect", env=access)
    # Only a target with a backlog has the series of events.
    run(*DYNAFS, "put", SOURCE / "alerts.yaml", "watched/first", env=access)
    run(*DYNAFS, "target", "set", "dead", f"http://{ADDRESS}/no-webhook", "--status", env=access)
    run(*DYNAFS, "notify", "add", "watched", "dead", env=access)
    run(*DYNAFS, "put", SOURCE / "alerts.yaml", "watched/second", env=access)
    run(*DYNAFS, "quota", "watched", "--size", "1GiB", env=access)
    (work / "dynafs-token").write_text(re.findall(r"DYNAFS_TOKEN=(\S+)", created)[0])
    (work / "dynafs-ca.pem").write_bytes(authority.read_bytes())
    (work / "alerts.yaml").write_text(re.sub(r"for: \w+", "for: 2s", (SOURCE / "alerts.yaml").read_text()))
    config = (SOURCE / "prometheus.yaml").read_text().replace("15s", "2s")
    for number, url in cluster.urls.items():
        config = config.replace(f"n{number}:8080", url.removeprefix("https://"))
    (work / "prometheus.yaml").write_text(config)
    options = ("--config.file=prometheus.yaml", f"--storage.tsdb.path={work}/tsdb", f"--web.listen-address={ADDRESS}")
    start("prometheus", "prometheus", *options)


def _check_labels(text: str, series: list[dict[str, str]], names: list[str]) -> None:
    assert series, f"matches nothing: {text}"
    for name in names:
        assert all(name in one for one in series), f"no label {name}: {text}"


def _check_rules() -> None:
    """An alert's result is normally empty, so check each of its selectors and the labels that it relies on."""
    rules = [rule for group in _api("rules")["groups"] for rule in group["rules"]]
    for rule in rules:
        assert rule["health"] == "ok", rule
        names = re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"])
        names += re.findall(r"\w+", " ".join(re.findall(r"\b(?:by|on|ignoring) ?\(([^)]*)\)", rule["query"])))
        selectors = SELECTOR.findall(rule["query"])
        assert selectors, rule
        for selector in selectors:
            assert _series(selector), f"matches nothing: {selector}"
        _check_labels(rule["query"], _series(selectors[0]), names)
    print(f"all selectors of {len(rules)} alerts match")


def _check_dashboard() -> None:
    dashboard = json.loads((SOURCE / "dashboard.json").read_text())
    targets = [target for panel in dashboard["panels"] for target in panel.get("targets", [])]
    for target in targets:
        _check_labels(target["expr"], _series(target["expr"]), re.findall(r"{{(\w+)}}", target.get("legendFormat", "")))
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            [(selector, label)] = re.findall(r"label_values\((.+), (\w+)\)", variable["query"])
            _check_labels(selector, _series(selector), [label])
    print(f"all {len(targets)} queries of the dashboard return data")


def check(work: Path) -> None:
    """Kill one node, then a second, and start both again."""
    # On a disk of their own, the nodes do not alert about this machine's free space.
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=2g", "tmpfs", work / "disk")
    cluster = DevCluster(work / "disk/cluster", has_tls=True)
    _start_prometheus(cluster, work)
    wait_until("three nodes are scraped", lambda: len(_series("count_over_time(dynafs_ready[1m]) > 4")) == 3)
    wait_until("a node exports the verdict", lambda: bool(_series("dynafs_verdict == 1")))
    assert not _firing(), _firing()
    cluster.kill(3)
    expected = {"DynafsNodeDown", "DynafsMemberUnreachable"}
    wait_until("a killed node fires its alerts", lambda: expected <= _firing())
    assert [one["member"] for one in _series('ALERTS{alertname="DynafsMemberUnreachable"}')] == ["n3"]
    assert "DynafsClusterUnavailable" not in _firing()
    cluster.kill(2)
    curl(f"{cluster.urls[1]}/readyz", "--cacert", "dynafs-ca.pem", "--no-fail-with-body")  # creates a series for 503
    wait_until("a lost majority fires its alert", lambda: "DynafsClusterUnavailable" in _firing())
    cluster.start(2)
    cluster.start(3)
    wait_until("the alerts resolve", lambda: _firing().isdisjoint({*expected, "DynafsClusterUnavailable"}))
    wait_until("a node exports the verdict again", lambda: bool(_series("dynafs_verdict == 1")))
    _check_rules()
    _check_dashboard()
