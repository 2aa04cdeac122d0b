"""Scrapes a server's metrics and parses them."""

from __future__ import annotations

import base64
import hmac
import http.client
import json
from urllib.request import urlopen

from prometheus_client.parser import text_string_to_metric_families

from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

START_EARLY_S = 1.01  # the kernel rounds the boot time down to a second, and a process's start time to a tick
Labels = tuple[tuple[str, str], ...]
Sample = tuple[str, Labels]
WITH_NAMES = ("--observability.metrics_public", "true")


def scraped(server: RunningServer, path: str = "/metrics") -> dict[Sample, float]:
    """Scrape the server, and return each value by (name without the prefix, labels)."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        text = connection.getresponse().read().decode()
    finally:
        connection.close()
    return {
        (sample.name.removeprefix("bleepstore_"), tuple(sorted(sample.labels.items()))): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def single(samples: dict[Sample, float], name: str) -> float:
    return samples[name, ()]


def metric(server: RunningServer, name: str) -> float:
    with urlopen(f"{server.endpoint}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    return next(float(line.rpartition(" ")[2]) for line in lines if line.startswith(f"bleepstore_{name} "))


def scrape_token(access_key: str, secret_key: str) -> str:
    """Return a token like that of `mc admin prometheus generate`."""

    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    parts = {"alg": "HS512"}, {"iss": "prometheus", "sub": access_key, "exp": 2**40}
    signed = ".".join(encoded(json.dumps(each).encode()) for each in parts)
    return f"{signed}.{encoded(hmac.digest(secret_key.encode(), signed.encode(), 'sha512'))}"
