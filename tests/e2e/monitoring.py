"""The expressions and metric names that conf/prometheus and conf/grafana use."""

import json
import re
from pathlib import Path

CONF = Path(__file__).resolve().parents[2] / "conf"
METRIC = re.compile(r"\b((?:Cluster|Fuse|Master|Process|Server|Worker)_\w+|process_\w+)")
# These exist only if a path has a cache share (fsadmin pathConf add --property
# alluxd.worker.cache.percent=..).
OF_DATASETS = {"Worker_CacheHitsPerPath", "Worker_CacheMissesPerPath"}


def expressions():
    """Return {expression: location}, with Grafana's variables substituted."""
    found = {}
    for file in sorted((CONF / "grafana").glob("*.json")):
        for panel in json.loads(file.read_text(encoding="utf-8"))["panels"]:
            for target in panel["targets"]:
                text = target["expr"].replace("$__rate_interval", "1m").replace("$instance", ".*").replace("$ufs", ".*")
                assert "$" not in text, text
                found[text] = f"{file.name}: {panel['title']}"
    rules = (CONF / "prometheus/alerts.yml").read_text(encoding="utf-8")
    for alert, text in re.findall(r"- alert: (\w+)\n +expr: (.*)\n", rules):
        found[text] = f"alerts.yml: {alert}"
    assert len(found) > 80
    return found


def names():
    """Return {metric name: location}. A histogram is listed under the name of its timer."""
    return {re.sub(r"_seconds_(bucket|count|sum)$", "", name): where
            for text, where in expressions().items() for name in METRIC.findall(text)}


def missing(pages):
    """Return {metric name: location} for the metrics that none of these pages exports."""
    there = set(re.findall(r"(?m)^# TYPE (\S+?)(?:_seconds)? ", "\n".join(pages)))
    return {name: where for name, where in names().items() if name not in there | OF_DATASETS}
