"""Runs a real Prometheus that scrapes real servers, and queries it."""

from __future__ import annotations

import contextlib
import json
import math
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from tests.support.components import require_prometheus
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, attempts, wait_until

SCRAPE_EVERY = "2s"  # also the scrape timeout
ASK_EVERY_S = 0.2
JOB = "bleepstore"
VARIABLES = {
    "$__rate_interval": "20s", "$__interval": "5s", "$__range": "1m",
    "$namespace": ".*", "$job": JOB, "$instance": ".*", "$bucket": ".*",
}  # fmt: skip

Labels = Mapping[str, str]


def filled(expr: str, variables: Mapping[str, str] | None = None) -> str:
    """Return a dashboard query with its variables substituted, as Grafana sends it."""
    for name, value in (VARIABLES | dict(variables or {})).items():
        expr = expr.replace(name, value)
    assert "$" not in expr, expr
    return expr


class Prometheus:
    def __init__(self, port: int) -> None:
        self._url = f"http://127.0.0.1:{port}"

    def query(self, expr: str) -> list[tuple[Labels, float]]:
        """Return the results of an instant query, without NaN values.

        Raises: AssertionError if the query is rejected.
        """
        answer = self._ask("/api/v1/query", query=expr)
        assert answer["status"] == "success", f"{expr}: {answer.get('error')}"
        found = [(each["metric"], float(each["value"][1])) for each in answer["data"]["result"]]
        return [(labels, value) for labels, value in found if not math.isnan(value)]

    def ask_until_answered(self, expr: str) -> list[tuple[Labels, float]]:
        """Repeat a query until it has results, and return them, or an empty list on timeout.

        A rate needs two scrapes, and a rule needs one evaluation.
        """
        for _ in attempts(pause_s=ASK_EVERY_S):
            if found := self.query(expr):
                return found
        return []

    def targets(self) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = self._ask("/api/v1/targets")["data"]["activeTargets"]
        return found

    def rules(self) -> list[dict[str, Any]]:
        groups = self._ask("/api/v1/rules")["data"]["groups"]
        return [rule for group in groups for rule in group["rules"]]

    def is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"{self._url}/-/ready", timeout=PATIENCE_S) as answer:
                return bool(answer.status == 200)
        except OSError:
            return False

    def _ask(self, path: str, **query: str) -> dict[str, Any]:
        url = f"{self._url}{path}?{urllib.parse.urlencode(query)}"
        try:
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
                found: dict[str, Any] = json.load(answer)
        except urllib.error.HTTPError as error:
            found = json.load(error)
        return found


@contextlib.contextmanager
def prometheus(
    directory: Path, targets: Sequence[str], *, rules: Path | None = None, token: str = ""
) -> Iterator[Prometheus]:
    """Run a Prometheus that scrapes each "host:port" in `targets`, with the token if one is given."""
    job: dict[str, Any] = {"job_name": JOB, "static_configs": [{"targets": list(targets)}]}
    if token:
        (directory / "token").write_text(token)
        job["authorization"] = {"credentials_file": str(directory / "token")}
    config = {
        "global": {"scrape_interval": SCRAPE_EVERY, "evaluation_interval": "1s"},
        "rule_files": [] if rules is None else [str(rules)],
        "scrape_configs": [job],
    }
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
    with prometheus_of(directory / "prometheus.yml") as running:
        yield running


@contextlib.contextmanager
def prometheus_of(config: Path) -> Iterator[Prometheus]:
    """Run a Prometheus with this configuration file. Its data is stored in the same directory."""
    program, port, directory = require_prometheus(), free_port(), config.parent
    command = [
        program, f"--config.file={config}", f"--storage.tsdb.path={directory}/tsdb",
        f"--web.listen-address=127.0.0.1:{port}", "--log.level=warn",
    ]  # fmt: skip
    with open(directory / "prometheus.log", "ab") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        running = Prometheus(port)
        wait_until(lambda: running.is_ready() or process.poll() is not None, "Prometheus to answer")
        assert process.poll() is None, (directory / "prometheus.log").read_text()
        yield running
    finally:
        process.terminate()
        process.wait(PATIENCE_S)
