"""The time that a rejection takes does not reveal which objects (S-11) or access keys (S-22) exist."""

from __future__ import annotations

import random
import time
from collections.abc import Collection, Iterable

from tests.api.security.conftest import guarded, make_scene, user_keys, users_setting  # noqa: F401 - a fixture
from tests.api.security.existence import ADVANTAGE_MAX, DIFFERENCE_MAX, PAIRS, compare
from tests.api.security.guessing import PER_MIN, WRONG, requests_of, stored, strict
from tests.limits.conftest import Figure
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.system.mutants.conftest import StartMutant, start_mutant  # noqa: F401 - a fixture
from tests.system.server.wire import Wire

__all__ = ["stored", "strict"]  # fixtures

PERCENT_MAX = 100 * DIFFERENCE_MAX


def test_denial_timing_does_not_reveal_whether_an_object_exists(guarded: RunningServer, figure: Figure) -> None:  # noqa: F811
    """S-11."""
    figure(
        "denial of an existing and a missing object: time difference beyond noise",
        _of_objects(guarded),
        "%",
        at_most=PERCENT_MAX,
    )


def test_server_with_a_timing_leak_is_detected(start_mutant: StartMutant, figure: Figure) -> None:  # noqa: F811
    """S-11: the measurement can fail."""
    server = start_mutant("denials_take_longer_where_a_key_exists", environ={"BLEEPSTORE_AUTH_USERS": users_setting()})
    figure("control: the same difference in a server made to leak", _of_objects(server), "%", at_least=PERCENT_MAX)


def test_rejection_timing_does_not_reveal_whether_an_access_key_exists(
    strict: RunningServer,
    stored: Keys,
    figure: Figure,
) -> None:
    """S-22: an unknown access key is compared with a wrong secret for a stored user.

    One extra read would be lost in the noise, so tests/unit/core/identities/test_directory.py counts the reads.
    """
    address = "203.0.113.6"
    # From here on all responses are alike.
    exchange(strict.port, requests_of(Keys("unknown", WRONG), address, 4 * PER_MIN))
    known, unknown = (
        requests_of(Keys(key, WRONG), address, 1)[0][1] for key in (stored.access_key, "x" * len(stored.access_key))
    )
    difference = _difference_percent(strict.port, [(known, unknown)] * PAIRS, (403, 503))
    figure(
        "refusal of a known and an unknown access key: time difference beyond noise",
        difference,
        "%",
        at_most=PERCENT_MAX,
    )


def _of_objects(server: RunningServer) -> float:
    """Return the timing difference between denials for existing and missing keys that were never read before."""
    scene = make_scene(server, server.client())
    targets = [(f"/{scene.bucket}/one-{number:04}", f"/{scene.bucket}/two-{number:04}") for number in range(PAIRS)]
    exchange(scene.port, [("PUT", sign(Draft("PUT", there, body=b"body"), scene.keys).wire()) for there, _ in targets])

    def denied(target: str) -> bytes:
        return sign(Draft("GET", target), user_keys("alice")).wire()

    return _difference_percent(scene.port, [(denied(there), denied(absent)) for there, absent in targets], (403,))


def _difference_percent(port: int, pairs: Iterable[tuple[bytes, bytes]], statuses: Collection[int]) -> float:
    """Send each pair in random order. Return the difference of the median times in percent, or 0 if within noise."""
    rng = random.Random(1)
    times_s: tuple[list[float], list[float]] = [], []
    with Wire(port) as wire:
        for pair in pairs:
            for side in rng.sample((0, 1), 2):
                began_s = time.perf_counter()
                wire.send(pair[side])
                status = wire.answer().status
                times_s[side].append(time.perf_counter() - began_s)
                assert status in statuses
    difference, advantage = compare(*times_s)
    return 100 * abs(difference) if abs(advantage) >= ADVANTAGE_MAX else 0.0
