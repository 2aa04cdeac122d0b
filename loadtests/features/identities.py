"""Measure the cost of many users: GET and PUT of 1 KiB on a server with 10,000 users and on one with a single user.

    python -m loadtests.features.identities [--users 10000] [--policies 1000] [--starts 3] [--rounds 4] [--seconds 2]

Each user has two policies. Every request has its own signature in the Authorization header. Requests come either from
one user, or from all users in random order.

Both servers have one worker and are measured in turn. They are restarted several times, because two processes of the
same program can differ in speed by a few per cent throughout their lives. Ratios are computed within each round, and
the table shows their medians. Requires wrk.
"""

from __future__ import annotations

import argparse
import json
import random
import secrets
import statistics
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bleepstore.auth.parsed_signature import INVOCATION_ID
from bleepstore.domain.identities import AccessKey, IdentityRecord, ManagedPolicy, PolicyVersion, User
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit
from loadtests.support import wrk
from loadtests.support.client import Target
from loadtests.support.conditions import settle
from loadtests.support.interrupts import end_in_order
from loadtests.support.measure import Job, Result, watched
from loadtests.support.prepare import Signer
from tests.support.identities import identities_of
from tests.support.servers import RunningServer

BUCKET, OBJECTS, OBJECT_BYTES = "identities", 1_000, 1_024
CONNECTIONS = 16
PER_S_MAX = {"GET": 20_000, "PUT": 8_000}  # requests prepared per second of measurement
# Who sends the requests: the server's only user (the baseline), one of many users, or all of them.
ALONE, ONE, ALL = "a single user", "one of many", "all of many"

Rounds = dict[tuple[str, str], list[Result]]


def fill(server: RunningServer, users: int, policies: int) -> list[Signer]:
    """Create the users and their policies. Return a signer for each user."""
    signers, records = [], list[IdentityRecord]()
    with identities_of(server) as identities:
        for number in range(policies):
            version = PolicyVersion(1, 1, _policy(number))
            uses = len(range(number, users, policies)) * 2
            records.append(ManagedPolicy(name=f"policy-{number}", id=f"ANPA{number}", versions=(version,), uses=uses))
        for number in range(users):
            name, key, secret = f"user-{number}", f"IDENTITY{number:08d}", secrets.token_hex(20)
            held = tuple(dict.fromkeys(f"policy-{each % policies}" for each in (number, number + 1)))
            records.append(User(name=name, id=f"AIDA{number}", keys=(key,), policies=held))
            records.append(AccessKey(name=key, user=name, sealed=identities.key.seal(secret, key)))
            signers.append(Signer(server.endpoint, key, secret, "us-east-1"))
        for begin in range(0, len(records), IDENTITY_EDITS_MAX):
            edits = [
                IdentityEdit(each.kind, each.name, None, each.dump()) for each in records[begin:][:IDENTITY_EDITS_MAX]
            ]
            assert identities.metadata.change_identities(edits)
    return signers


def _policy(number: int) -> str:
    reading = {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": f"arn:aws:s3:::{BUCKET}/*"}
    others = {
        "Effect": "Allow",
        "Action": "s3:*",
        "Resource": [f"arn:aws:s3:::team-{number}", f"arn:aws:s3:::team-{number}/*"],
    }
    return json.dumps({"Version": "2012-10-17", "Statement": [reading, others]})


def job_of(method: str, signers: Sequence[Signer], count: int) -> Job:
    """Return requests that are sent once each, by users in random order."""
    run, dice = secrets.token_hex(4), random.Random(count)
    length = OBJECT_BYTES if method == "PUT" else None
    heads = []
    for number in range(count):
        path = f"/{BUCKET}/object-{number % OBJECTS}" if method == "GET" else f"/{BUCKET}/{run}/{number}"
        signer = dice.choice(signers)
        # boto3 sends this header too. Without it, a user's reads within one second could be identical, and the
        # server would recognise them from its cache.
        unique = [(INVOCATION_ID, f"{run}-{number:08d}")]
        heads.append(signer.head(method, path, length, headers=unique, in_header=True))
    return Job(method, heads, dice.randbytes(OBJECT_BYTES) if method == "PUT" else b"", repeats=False)


class Scene:
    """A server with users. `askers` maps ALONE, ONE or ALL to the signers that send the requests."""

    def __init__(self, server: RunningServer, users: int, policies: int) -> None:
        self.target = Target(server.host, server.port, server.pid)
        client = server.client()
        client.create_bucket(Bucket=BUCKET)
        for number in range(OBJECTS):
            client.put_object(Bucket=BUCKET, Key=f"object-{number}", Body=bytes(OBJECT_BYTES))
        signers = fill(server, users, policies)
        self.askers = {ALONE: signers} if users == 1 else {ONE: signers[:1], ALL: signers}

    def warm_up(self, program: str) -> None:
        """Send a request as each user, to warm the caches as a few minutes of real use would."""
        for signers in self.askers.values():
            every = [
                each.head("GET", f"/{BUCKET}/object-{number % OBJECTS}", in_header=True)
                for number, each in enumerate(signers)
            ]
            times = max(1, 3 * OBJECTS // len(every))
            self._run(program, Job("GET", every * times, b"", repeats=False), 10.0)

    def ask(self, program: str, method: str, who: str, seconds: float) -> Result:
        job = job_of(method, self.askers[who], int(PER_S_MAX[method] * seconds))
        settle(at_most_s=0.3)
        return self._run(program, job, seconds)

    def _run(self, program: str, job: Job, seconds: float) -> Result:
        run: Callable[[], object] = partial(wrk.run, program, self.target, job, CONNECTIONS, 1, seconds)
        result, _ = watched(self.target, run)  # type: ignore[arg-type]
        if result.errors:
            raise SystemExit(f"{job.operation}: {result.first_error}")
        return result


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    program = wrk.find()
    if program is None:
        raise SystemExit("wrk is not installed")
    end_in_order()
    rounds: Rounds = {(method, who): [] for method in PER_S_MAX for who in (ALONE, ONE, ALL)}
    for _ in range(options.starts):
        _one_start(program, rounds, options)
    others = statistics.median(each.others_share or 0.0 for results in rounds.values() for each in results)
    print(
        f"{options.users:,} users, {options.policies:,} policies; other programs took {others:.0%} of the processors\n"
    )
    print("| | CPU µs | ÷ a single user | requests/s | ÷ a single user |\n|---|---:|---:|---:|---:|")
    for (method, who), results in rounds.items():
        alone = rounds[method, ALONE]
        cpu, rate = ([getattr(each, name) or 0.0 for each in results] for name in ("server_cpu_us", "ops_per_s"))
        by_cpu = statistics.median(one / (other.server_cpu_us or 1.0) for one, other in zip(cpu, alone, strict=True))
        by_rate = statistics.median(one / other.ops_per_s for one, other in zip(rate, alone, strict=True))
        medians = statistics.median(cpu), by_cpu, statistics.median(rate), by_rate
        print("| {} by {} | {:.1f} | {:.2f} | {:,.0f} | {:.2f} |".format(method, who, *medians))
    return 0


def _one_start(program: str, rounds: Rounds, options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
        scenes = []
        for name, users, policies in (("single", 1, 1), ("many", options.users, options.policies)):
            server = RunningServer(Path(folder) / name, args=("--log-level", "warning"))
            stack.callback(server.kill9)
            scenes.append(Scene(server.start(), users, policies))
        for scene in scenes:
            scene.warm_up(program)
        asked = [(scene, who) for scene in scenes for who in scene.askers]
        for number in range(options.rounds):
            for method in PER_S_MAX:
                # Rotate the order, because each measurement is affected by the one before it.
                for scene, who in asked[number % 3 :] + asked[: number % 3]:
                    rounds[method, who].append(scene.ask(program, method, who, options.seconds))


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m loadtests.features.identities", description=__doc__)
    parser.add_argument("--users", type=int, default=10_000)
    parser.add_argument("--policies", type=int, default=1_000)
    parser.add_argument("--starts", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=4, help="rounds per server start")
    parser.add_argument("--seconds", type=float, default=2.0, help="duration of a measurement, in whole seconds")
    parser.add_argument("--data-dir", type=Path, help="directory for the servers' data")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    raise SystemExit(main())
