"""The pauses between probes that fail."""

from contextlib import suppress

import pytest

from bleepstore.config import load_config
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.domain.types import Bucket
from bleepstore.origins.key_locks import KeyLocks
from bleepstore.origins.probes import Probes
from bleepstore.origins.sources.base import OriginUnavailable
from tests.support.stores import store_of

BUCKET = Bucket(1, "data", "", "", 0)


def test_the_pause_doubles_up_to_a_limit_and_a_requested_probe_does_not_wait(metadata, tmp_path):
    now_s, attempts_s = 0, []
    store = store_of(metadata, None, lambda: 0, monotonic=lambda: now_s)
    probes = Probes(KeyLocks(load_config({"data_dir": str(tmp_path)}, environ={})))
    for now_s in range(0, 3_100, 10):
        with suppress(S3Error), probes.attempt(store, BUCKET, "mark"):
            attempts_s.append(now_s)
            raise AccessDenied("It may not delete.")
    assert attempts_s == [0, 10, 30, 70, 150, 310, 630, 1_270, 2_170, 3_070]
    with pytest.raises(OriginUnavailable) as waiting, probes.attempt(store, BUCKET, "mark"):
        pass
    assert (waiting.value.reason, probes.pause_s("mark"), probes.pause_s("other")) == ("It may not delete.", 900, 0)
    with probes.attempt(store, BUCKET, "mark", is_requested=True):
        pass
    assert probes.pause_s("mark") == 0
