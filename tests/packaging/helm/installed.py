"""What a user sees of an installed release: its notes, its keys and its responses."""

from __future__ import annotations

import json
import urllib.error
import urllib.request

from tests.packaging.helm.charts import rendered
from tests.packaging.helm.conftest import PodServer
from tests.support.waiting import PATIENCE_S

# `helm template` does not print the notes, so this template renders them as an ordinary object.
_AS_OBJECT = (
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: notes}, "
    'data: {text: {{ include (print $.Template.BasePath "/NOTES.txt") . | toJson }}}}'
)


def notes(major: int, values: str | None = None, *further: str) -> str:
    chart = rendered(major, values, f"--set-json=extraManifests={json.dumps([_AS_OBJECT])}", *further)
    text: str = chart.one("ConfigMap", "notes")["data"]["text"]
    return text


def get(url: str, token: str | None = None, host: str | None = None) -> tuple[int, bytes]:
    import ssl

    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"} if token else {})
    if host is not None:
        request.add_header("Host", host)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_S, context=context) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def keys_of(pod: PodServer) -> tuple[str, str]:
    """Return the root user's keys, as the pod receives them."""
    assert pod.sandbox is not None
    place = pod.sandbox.place / "auth"
    return (place / "access-key").read_text(), (place / "secret-key").read_text()
