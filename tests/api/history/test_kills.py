"""A rewind and a fork continue through many kills, while clients write to the keys that the rewind is about to reach."""

import hashlib
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.api.history import doomed
from tests.support import comparer
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered
from tests.support.waiting import LONG_PATIENCE_S, let_pass
from tests.system.reliability.aftermath import run, sweep

KILLS = 40
KEYS = [f"{number:03}" for number in range(640)]  # more than the fork can copy before the last kill
NEW = KEYS[::7]
CLIENT = b"a client's"


@pytest.mark.full
@pytest.mark.timeout(900)
def test_kills_duplicate_no_version_and_supersede_no_write(start_server, tmp_path):
    gate, draw = tmp_path / "gate", random.Random(1)
    environ = administered(BLEEPSTORE_STORAGE_INLINE_MAX_BYTES="20") | {doomed.GATE: str(gate)}
    server = start_server(module=doomed.__name__, environ=environ)
    s3, jobs, acknowledged = server.client(), BucketJobs(server), set()
    s3.create_bucket(Bucket="photos")
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    good = {key: draw.randbytes(draw.choice((10, 30))) for key in KEYS if key not in NEW}
    for key, body in good.items():
        s3.put_object(Bucket="photos", Key=key, Body=body)
    time = jobs.fork("photos", "trial", dry_run=True)["began"]
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": key} for key in good]})
    for key in NEW:
        s3.put_object(Bucket="photos", Key=key, Body=b"bad")
    rewind = jobs.start("rewind", "photos", time=time, delete=True)
    fork = jobs.start("fork", "photos", target="trial", time=time)
    jobs.wait(rewind, lambda job: job["state"] == "writing")
    jobs.wait(fork, lambda _: len(s3.list_buckets()["Buckets"]) == 2)
    let_pass(0.002)

    def write(key):
        with suppress(BotoCoreError):
            acknowledged.add(s3.put_object(Bucket="photos", Key=key, Body=CLIENT)["VersionId"])

    for left in reversed(range(KILLS)):
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            s3.list_objects_v2(Bucket="trial")
        reached = jobs.status(rewind)["counts"]["keys"]
        near = [key for key in KEYS[max(reached - 3, 0) : reached + 9] if int(key) % 3 == 0]
        write(draw.choice(near))
        with ThreadPoolExecutor(2) as writers:
            writes = writers.map(write, draw.choices(near, k=6))
            gate.write_text(str(draw.random() * 0.01))
            list(writes)
        server.process.wait(LONG_PATIENCE_S)
        gate.unlink()
        server.module = server.module if left else "bleepstore"
        server.restart()

    rewind, fork = jobs.wait(rewind), jobs.wait(fork)
    assert (rewind["error"], fork["error"]) == (None, None)
    assert (rewind["counts"]["keys"], fork["counts"]["copied"]) == (len(KEYS), len(good))
    assert rewind["counts"]["concurrent"] > 0
    sweep(server)
    assert {key: found[0]["Bytes"] for key, found in comparer.snapshot(s3, "trial").items()} == {
        key: digest(body) for key, body in good.items()
    }
    held = comparer.snapshot(s3, "photos")
    assert len(acknowledged) >= KILLS
    assert acknowledged <= {each["VersionId"] for found in held.values() for each in found}
    for key in KEYS:
        bodies = [each.get("Bytes") for each in held[key]]  # markers come last
        written = [digest(CLIENT)] * bodies.count(digest(CLIENT))
        before = [digest(good.get(key, b"bad")), *[None] * (key in good)]
        after = [before[0], *before] if key in good else [*before, None]
        assert bodies in ([written + before, written + after] if written else [after]), key
        assert held[key][0]["IsServed"] == bool(written or key in good), key
    assert "errors 0" in run(server, "fsck")


def digest(body):
    return hashlib.sha256(body).hexdigest()
