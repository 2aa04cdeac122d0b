"""The commands of `bleepstore admin trash`."""

import json
import re
from functools import partial

import pytest

from tests.api.history.scene import moment
from tests.support.commands import administered, command
from tests.support.origins import assert_serves

pytestmark = pytest.mark.full

PREFIX = "-it's \x1b[2J$é/"
GOOD = {f"{PREFIX}changed": bytes(100 << 10), f"{PREFIX}deleted": b"small", "other": b"good"}
BAD = {f"{PREFIX}changed": b"bad"}


@pytest.fixture(scope="module")
def server(shared_server):
    return shared_server(environ=administered())


@pytest.fixture
def s3(server):
    return server.client()


@pytest.fixture
def trash(server):
    return partial(command, server, "admin", "trash")


@pytest.fixture
def damaged(s3, bucket, trash):
    """The time at which the bucket had the objects GOOD. It now has BAD."""
    trash("set", bucket, "--keep", "1w")
    for key, content in GOOD.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content)
    then = moment()
    for key in GOOD:
        s3.put_object(Bucket=bucket, Key=key, Body=BAD[key]) if key in BAD else s3.delete_object(Bucket=bucket, Key=key)
    return then


def test_deletes_and_overwrites_are_listed_and_undone(server, s3, bucket, trash, damaged):
    out, _ = trash("list", bucket, f"--prefix={PREFIX}", "--since", damaged)
    assert re.search(rf"5 B +DeleteObject +\S+ +{server.access_key} +127.0.0.1 +- +-it's \\x1b\[2J\$é/deleted\n", out)
    assert len(out.splitlines()) == 3
    assert trash("list", bucket, "--since", "0s") == ("", "No entries.\n")
    assert [json.loads(each)["key"] for each in trash("list", bucket, "--json")[0].splitlines()] == list(GOOD)

    out, _ = trash("restore", bucket, "--since", damaged, "--dry-run")
    for text in ("2 keys would be undeleted", "1 key skipped", "add --overwrite", "Nothing was changed"):
        assert text in out
    assert "\x1b" not in out
    assert_serves(s3, bucket, BAD)
    trash("restore", bucket, "--since", damaged, f"--prefix={PREFIX}", "--overwrite")
    assert_serves(s3, bucket, {key: GOOD[key] for key in GOOD if key != "other"})
    assert "was created. Only its creator" in trash("restore", bucket, "--into", f"new-{bucket}")[0]
    assert_serves(s3, f"new-{bucket}", GOOD)
    assert re.search(rf"{bucket} +on +7d +3 +100.* +- +{bucket}--trash\n", trash("status")[0])
    assert "4 entries with 100" in trash("empty", bucket)[0]
