"""The image with the build argument EXTRAS. The build strips and deletes files, which the extras must survive."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.image.conftest import TAG, Run, build, docker, wait_until_answered
from tests.s3 import notified, report_files
from tests.support.brokers import Kafka
from tests.support.ports import free_port
from tests.support.waiting import eventually

pytestmark = pytest.mark.image


def test_a_parquet_inventory_is_announced_to_kafka(run: Run, tmp_path: Path) -> None:
    tag = build("server", f"{TAG}-extras", "--build-arg", "EXTRAS=kafka,parquet")
    with Kafka.running(tmp_path) as kafka:
        container = run(
            tag=tag,
            BLEEPSTORE_NOTIFICATIONS_TARGETS=json.dumps([kafka.target("primary")]),
            BLEEPSTORE_SERVER_ADMIN_BIND=f"127.0.0.1:{free_port()}",
        )
        wait_until_answered(container)
        s3 = container.client()
        for bucket in ("photos", "reports"):
            s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket="photos", Key="cat.jpg")
        notified.configure(s3, "reports", notified.rule())
        report_files.put_inventory(s3, "photos", "reports", "Parquet", IsEnabled=False)
        docker("exec", container.id, "bleepstore", "admin", "reports", "run", "photos", "all")

        rows = report_files.rows_of(s3, report_files.wait_for_manifest(s3, "reports"))
        assert [row["key"] for row in rows] == ["cat.jpg"]
        assert eventually(lambda: any(b"manifest.checksum" in body for body in kafka.received("primary")))
