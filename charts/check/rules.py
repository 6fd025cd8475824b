"""The alerts and the dashboard: whether they ask for metrics that nodes have, and what promtool says of them."""

import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import yaml
from chart import CHARTS, Tree

FILES = CHARTS / "tenure/files"
TESTS = CHARTS / "check/alerts.test.yaml"
# What Prometheus and the ServiceMonitor add to every metric, and the bound of a histogram's bucket.
LABELS = {"namespace", "job", "instance", "le"}
WORDS = {"and", "or", "unless", "bool", "offset", "on", "by", "without", "ignoring", "group_left", "group_right"}
GROUPING = re.compile(r"\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)")


def alerts() -> list[Tree]:
    return [rule for group in yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"] for rule in group["rules"]]


def expressions() -> Iterator[tuple[str, str]]:
    """Every expression with where it stands."""
    for rule in alerts():
        yield f"alert {rule['alert']}", rule["expr"]
    dashboard = json.loads((FILES / "dashboard.json").read_text())
    for panel in dashboard["panels"]:
        for target in [] if panel["type"] == "row" else panel["targets"]:
            yield f"panel '{panel['title']}'", target["expr"]
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            yield f"variable {variable['name']}", re.findall(r"^label_values\((.*), \w+\)$", variable["query"])[0]


def listed() -> list[list[str]]:
    """Each metric's name, kind and labels."""
    lines = [line for name in ("metrics.txt", "metrics-smb.txt") for line in (CHARTS / "check" / name).read_text().splitlines()]
    return [line.split() for line in lines if not line.startswith("#")]


def served() -> tuple[dict[str, bool], set[str]]:
    """The series that a node has, each with whether it counts up, and all labels."""
    series: dict[str, bool] = {}
    labels = set(LABELS)
    for name, kind, *own in listed():
        names = [f"{name}_{part}" for part in ("bucket", "sum", "count")] if kind == "histogram" else [name]
        series |= {name: kind != "gauge" for name in names}
        labels |= set(own)
    return series, labels


def check_metrics() -> list[str]:
    series, labels = served()
    found = []
    for place, expression in expressions():
        bare = re.sub(r'"(?:\\.|[^"\\])*"', '""', expression)
        used = [label for group in GROUPING.findall(bare) for label in re.findall(r"\w+", group)]
        used += re.findall(r'(\w+)\s*(?:=~|!~|!=|=)\s*""', bare)
        found += [f"{place}: no metric has the label {label}" for label in used if label not in labels]
        for counter in re.findall(r"\b([a-zA-Z_:]\w*)\b(?:\{[^}]*\})?(?!\w|\{|\[)", GROUPING.sub("", bare)):
            if series.get(counter):
                found.append(f"{place}: {counter} counts up, and is used without a rate")
        rest = re.sub(r"\{[^}]*\}|\[[^\]]*\]", "", GROUPING.sub("", bare))
        names = re.findall(r"\b[a-zA-Z_:][\w:]*\b(?!\s*\()", rest)
        found += [f"{place}: nodes do not have {name}" for name in names if name not in series and name not in WORDS]
    return found


def check_tests() -> list[str]:
    """A test names an alert with its severity on one line."""
    lines = TESTS.read_text().splitlines()
    found = []
    for rule in alerts():
        words = [f'alertname="{rule["alert"]}"', f'severity="{rule["labels"]["severity"]}"']
        if not any(all(word in line for word in words) for line in lines):
            found.append(f"no test has {' and '.join(words)} fire")
    return found


def promtool() -> list[str]:
    """Syntax and tests of the alerts, and the syntax of the dashboard as rules that record."""
    if not shutil.which("promtool"):
        return ["promtool is not there: install Debian's package prometheus"]
    recorded: list[Tree] = []
    for place, expression in expressions():
        expression = expression.replace("$__rate_interval", "5m")
        recorded.append({"record": f"checked:{len(recorded)}", "expr": expression, "labels": {"place": place}})
    with tempfile.TemporaryDirectory() as folder:
        panels = Path(folder, "dashboard.yaml")
        panels.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": recorded}]}))
        runs: list[list[str | Path]] = [["check", "rules", FILES / "alerts.yaml"], ["check", "rules", panels], ["test", "rules", TESTS]]
        done = [subprocess.run(["promtool", *run], capture_output=True, text=True, check=False) for run in runs]
    return [(run.stdout + run.stderr).strip() for run in done if run.returncode != 0]
