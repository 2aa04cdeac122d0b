"""Runs examples/training against a real server, as docs/connect/training.md describes it."""

from __future__ import annotations

import json
import re
import runpy
import subprocess
import sys
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Any

import pytest

from tests import ROOT
from tests.support.servers import RunningServer
from tests.support.waiting import eventually

EXAMPLE = ROOT / "examples/training"
PAGE = (ROOT / "docs/connect/training.md").read_text()
PREPARE, *TRAIN = (line.split() for line in re.findall(r"^python (examples/.*)", PAGE, re.MULTILINE))
Bucket = runpy.run_path(str(EXAMPLE / "bucket.py"))["Bucket"]
Loader = runpy.run_path(str(EXAMPLE / "loader.py"))["Loader"]


@pytest.fixture(scope="module")
def training(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """The example's bucket with its samples, on a server that the environment names."""
    server = RunningServer(tmp_path_factory.mktemp("training") / "data")
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("AWS_ENDPOINT_URL", server.start().endpoint)
            patch.setenv("AWS_ACCESS_KEY_ID", server.access_key)
            patch.setenv("AWS_SECRET_ACCESS_KEY", server.secret_key)
            patch.setenv("AWS_DEFAULT_REGION", "us-east-1")
            patch.delenv("AWS_SESSION_TOKEN", raising=False)
            python(*PREPARE)
            yield Bucket("training")
    finally:
        server.kill9()


def python(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, *arguments], cwd=ROOT, text=True)


def test_a_resumed_job_ends_with_the_same_model_as_an_uninterrupted_one(training: Any) -> None:
    python(*TRAIN[0])
    assert python(*TRAIN[1]).startswith("resuming after step 50\n")
    python(*TRAIN[1], "--run", "whole")
    resumed, whole = (json.loads(training.load(f"checkpoints/{run}/rank-0.json")) for run in ("first", "whole"))
    assert resumed == whole
    assert whole["model"] == pytest.approx([3, 2], abs=0.05)


def test_the_pages_loop_reads_one_ranks_epoch(training: Any) -> None:
    code = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)[0]
    assert python("-c", f"import sys; sys.path.insert(0, {str(EXAMPLE)!r})\n{code}") == "1 250\n2 250\n3 250\n4 250\n"


def test_ranks_share_each_epoch_without_overlap_and_in_a_new_order(training: Any) -> None:
    keys = training.keys("samples/")[:100]
    ranks = [Loader(training.read_batch, keys, 8, rank=rank, world_size=3) for rank in range(3)]
    first, second = (
        [sample for loader in ranks for batch in islice(loader, loader.steps_per_epoch) for sample in batch]
        for _ in range(2)
    )
    assert len(first) == len(dict(first)) == len(dict(second)) == 96
    assert dict(first).keys() != dict(second).keys()
    assert all(training.load(key) == data for key, data in first[:8])


def test_batches_are_read_ahead_but_not_counted(training: Any) -> None:
    asked = []

    def read_batch(keys: Sequence[str]) -> Any:
        asked.append(keys)
        return training.read_batch(keys)

    loader = Loader(read_batch, training.keys("samples/000000"), 8, prefetch=3)
    batches = iter(loader)
    next(batches)
    assert eventually(lambda: len(asked) == 4)
    batches.close()
    assert (len(asked), loader.state_dict()["step"]) == (4, 1)


def test_errors_name_their_cause(training: Any) -> None:
    loader = partial(Loader, training.read_batch)
    with pytest.raises(OSError, match=r"NoSuchKey.*absent"):
        next(iter(loader(["absent"], 1)))
    with pytest.raises(ValueError, match="differ from the checkpoint's"):
        loader(["a", "b"], 1).load_state_dict(loader(["a", "c"], 1).state_dict())
    with pytest.raises(ValueError, match="needs 2 samples"):
        loader(["a"], 1, world_size=2)
    with pytest.raises(ValueError, match="rank 1 does not exist"):
        loader(["a"], 1, rank=1)
