"""What `mc`, rclone and the AWS CLI destroy comes back from the trash."""

from __future__ import annotations

import pytest

from tests.api.s3 import kinds
from tests.conftest import StartServer
from tests.support import comparer
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered
from tests.support.destroyers import AWS, DESTROYERS, MC, RCLONE, destroy
from tests.support.guard import no_safety_net
from tests.support.replication import ON
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full

BUCKET = "photos"
KINDS = (kinds.inline, kinds.multipart, kinds.appended, kinds.copied, kinds.encrypted)


@pytest.mark.parametrize(
    ("destroyer", "is_versioned"), [*((each, False) for each in DESTROYERS), (MC, True), (RCLONE, True)]
)
def test_a_restore_undoes_the_command(start_server: StartServer, destroyer: str, is_versioned: bool) -> None:
    server = start_server("--trash.keep", "1h", environ=administered(**no_safety_net.ENVIRON))
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    if is_versioned:
        s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration=ON)
    for seed in ("overwritten", "current"):
        for kind in KINDS:
            kind(kinds.Writer(s3, BUCKET, f"{kind.__name__}/folder", seed))
    before = comparer.snapshot(s3, BUCKET)

    destroy(destroyer, server, BUCKET)
    left = [comparer.snapshot(s3, each["Name"]) for each in s3.list_buckets()["Buckets"]]
    assert left == ([{}] if destroyer == AWS else [])
    sweep(server)

    BucketJobs(server).restore(BUCKET)
    comparer.assert_holds(s3, BUCKET, before, (comparer.HISTORY, *comparer.IDS_AND_TIMES))
