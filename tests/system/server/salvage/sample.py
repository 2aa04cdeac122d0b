"""A stopped store with every kind of row and of page, and the means to damage copies of it."""

from __future__ import annotations

import json
import os
import shutil
from collections import defaultdict
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any

from bleepstore.metadata.sqlite.wal_check import open_without_log
from tests.api.console.site import ConsoleServer, settings
from tests.api.s3 import kinds
from tests.support.servers import RunningServer

PAGE_BYTES = 4_096
PUBLIC = "unversioned"
READER = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}


class Sample:
    """`held` has the bytes of each version by (bucket, key, version id), and `pages` the page numbers by kind."""

    def __init__(self, folder: Path) -> None:
        self.environ = settings(folder) | {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "3600"}
        self.environ["BLEEPSTORE_ENCRYPTION_BY_DEFAULT"] = "false"  # the tests recognise bytes that have lost their row
        self.server = RunningServer(folder / "data", environ=self.environ).start()
        try:
            site = ConsoleServer(self.server)
            self.keys, *_ = (site.user(READER, name=f"user-{number:02}") for number in range(16))
            _fill(site.s3)
            self.held = read_all(site.s3)
            self.server.terminate()
        finally:
            self.server.kill9()
        self.database = self.server.data_dir / "metadata.db"
        self.pages = pages_by_kind(self.database)

    def copy(self, data_dir: Path) -> Path:
        """Copy the store, and return the path of its database. Blobs never change, so they are linked."""
        shutil.rmtree(data_dir, ignore_errors=True)
        shutil.copytree(self.server.data_dir / "objects", data_dir / "objects", copy_function=os.link)
        for suffix in ("", ".state"):
            shutil.copy(f"{self.database}{suffix}", data_dir)
        return data_dir / self.database.name


def read_all(s3: Any) -> dict[tuple[str, str, str], bytes]:
    held = {}
    for bucket in (each["Name"] for each in s3.list_buckets()["Buckets"]):
        for each in s3.list_object_versions(Bucket=bucket).get("Versions", ()):
            key, version_id = each["Key"], each["VersionId"]
            customer = kinds.CUSTOMER if key.endswith("customer") else {}
            got = s3.get_object(Bucket=bucket, Key=key, VersionId=version_id, **customer)
            held[bucket, key, version_id] = got["Body"].read()
    return held


def query(database: Path, sql: str) -> list[Any]:
    with closing(open_without_log(str(database))) as connection:
        return connection.execute(sql).fetchall()


def pages_by_kind(database: Path) -> dict[str, list[int]]:
    """Return the numbers of the pages under names such as "versions leaf"."""
    found = defaultdict(list, {"header": [1], "pointer map": [2]})
    used = query(database, "SELECT name || ' ' || pagetype, pageno FROM dbstat WHERE pageno > 1")
    for kind, number in used:
        found[kind].append(number)
    trunk = int.from_bytes(database.read_bytes()[32:36])
    free = set(range(3, database.stat().st_size // PAGE_BYTES + 1)) - {number for _, number in used} - {trunk}
    return found | {"free list": [trunk], "free": sorted(free)}


def overwrite(database: Path, *numbers: int, with_garbage: bool = False) -> None:
    with database.open("r+b") as file:
        for number in numbers:
            file.seek((number - 1) * PAGE_BYTES)
            file.write(Random(number).randbytes(PAGE_BYTES) if with_garbage else bytes(PAGE_BYTES))


def report_in(data_dir: Path) -> str:
    return "".join(each.read_text() for each in data_dir.glob("metadata.db.salvage-*/report.txt"))


def _fill(s3: Any) -> None:
    random = Random(0)
    for bucket in (PUBLIC, "versioned"):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "versioned")
        for kind in (each for each in kinds.KINDS if each is not kinds.transitioned):
            kind(kinds.Writer(s3, bucket, kind.__name__, ""))
        for number in range(70):
            where = {"Bucket": bucket, "Key": f"small/{number % 50:02}" + "-" * 100}
            size_bytes = 12_000 if number % 3 == 0 else 600
            s3.put_object(**where, Body=random.randbytes(size_bytes), Metadata={"note": "n" * 400})
            if number % 7 == 0:
                s3.delete_object(**where)
        resources = [f"arn:aws:s3:::{bucket}/{prefix}*" for prefix in ("in", *range(300))]
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": resources}
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    s3.put_bucket_website(Bucket=PUBLIC, WebsiteConfiguration={"RedirectAllRequestsTo": {"HostName": "example.com"}})
    s3.put_object(Bucket=PUBLIC, Key="zeros", Body=bytes(20_000))
    s3.put_object(Bucket=PUBLIC, Key="freed", Body=random.randbytes(40_000))
    s3.delete_object(Bucket=PUBLIC, Key="freed")
