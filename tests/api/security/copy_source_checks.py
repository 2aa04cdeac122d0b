"""S-06: checks that a copy source with an odd name selects exactly that object."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from tests.api.security.auth_matrix import Scene
from tests.api.security.name_check import Asking, body_of, fresh_bucket
from tests.api.security.odd_names import KEYS, escaped
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, sign
from tests.system.server.wire import Answer


def store_odd_keys(server: RunningServer, client: Any) -> str:
    """Create a bucket that contains every odd key, each with unique content."""
    bucket = fresh_bucket(client)
    answers = Asking(server, bucket).all("PUT", KEYS, escaped, body_of)
    assert all(answer.status == 200 for _, answer in answers)
    return bucket


def check_copy_sources(client: Any, scene: Scene, stored: str, spelling: Callable[[str], str]) -> None:
    """Check that a copy of each key has that key's content."""
    slash = "/" if spelling is escaped else "%2f"
    headers = [[("x-amz-copy-source", f"/{stored}{slash}{spelling(key)}")] for key in KEYS]
    drafts = [Draft("PUT", f"/{scene.bucket}/{at}", header) for at, header in enumerate(headers)]
    for key, answer in zip(KEYS, answers_to(scene, drafts), strict=True):
        assert answer.status == 200, f"{key!r}: {answer.status} {answer.code}"
    for at, key in enumerate(KEYS):
        assert client.get_object(Bucket=scene.bucket, Key=str(at))["Body"].read() == body_of(key), repr(key)


def answers_to(scene: Scene, drafts: Iterable[Draft]) -> list[Answer]:
    return exchange(scene.port, [(draft.method, sign(draft, scene.keys).wire()) for draft in drafts])
