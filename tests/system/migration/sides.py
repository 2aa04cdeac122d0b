"""Runs migrations, and compares both sides after each one that calls itself complete."""

from __future__ import annotations

import json
import re
from typing import Any

from tests.support.commands import command
from tests.support.comparer import assert_alike
from tests.support.fault_proxy import Action, Exchange, receive_body
from tests.support.servers import boto_client

MIB = 1 << 20
ENABLED = {"Status": "Enabled"}


def keys_of(source: Any) -> dict[str, str]:
    return {"AWS_ACCESS_KEY_ID": source.access_key, "AWS_SECRET_ACCESS_KEY": source.secret_key}


def destination(here: Any, url: str) -> tuple[str, str]:
    """Return the flags that make a migration reach the S3 port at `url`."""
    return f"--to={url}", f"--to-admin=http://{here.environ['BLEEPSTORE_SERVER_ADMIN_BIND']}"


def migrate(here: Any, source: Any, *flags: str, url: str = "", status: int = 0, compares: bool = True) -> Any:
    """Return the report, with the sums of its counts that are not 0, and its error messages.

    After a successful run, a bucket must be alike on both sides unless the report names a difference in it.
    """
    out, err = command(here, "migrate", url or source.endpoint, "--json", *flags, status=status, **keys_of(source))
    report = json.loads(out)
    if compares and not status and not {"--dry-run", "--skip=objects", "--skip=encryption"} & set(flags):
        notes = [note for note in report["notes"] if not note["note"].startswith("Copied again")]
        differing = {each.partition("/")[0] for note in notes for each in note["examples"]}
        for bucket in {each["bucket"] for each in report["buckets"]} - differing:
            assert_alike(client_of(source), bucket, here.client(), bucket)
    sums = {key: sum(each[key] for each in report["buckets"]) for key in ("copied", "updated", "deleted", "missing")}
    return report | {"counts": {key: count for key, count in sums.items() if count}, "errors": err}


def client_of(source: Any) -> Any:
    """Return a client that copes with the other services' own faults.

    The checksums of Garage's multipart objects lack the number of parts. SeaweedFS answers 500 if the chunks of an
    upload race for a new volume, which S3 clients are expected to retry.
    """
    options = {"response_checksum_validation": "when_required", "retries": {"mode": "standard", "max_attempts": 10}}
    return boto_client(source.endpoint, source.access_key, source.secret_key, **options)


def noted(report: Any, words: str) -> list[str]:
    """Return the subjects of the notes with these words."""
    return sorted(each for note in report["notes"] if words in note["note"] for each in note["examples"])


def put_parts(s3: Any, bucket: str, key: str, *sizes: int, **options: Any) -> None:
    upload = {"Bucket": bucket, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    parts = []
    for number, size in enumerate(sizes, 1):
        stored = s3.upload_part(**upload, PartNumber=number, Body=bytes([number]) * size)
        checksum = (
            {"ChecksumCRC32": stored["ChecksumCRC32"]}
            if "ChecksumAlgorithm" in options and "ChecksumCRC32" in stored
            else {}
        )
        parts.append({"PartNumber": number, "ETag": stored["ETag"], **checksum})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def refusal(here: Any, source: Any, *flags: str, url: str = "") -> str:
    """Return the message of a run that refuses to start."""
    return command(here, "migrate", url or source.endpoint, *flags, status=2, **keys_of(source))[1]


def rewrite(change: Any) -> Action:
    """Return a proxy's action that sends `change(exchange, head, body)` in place of a response with a known length."""

    def act(exchange: Exchange) -> None:
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            head, body = change(exchange, head, rest + b"".join(receive_body(upstream, head, rest)))
        exchange.client.sendall(re.sub(rb"(?i)(?<=\ncontent-length: )\d+", b"%d" % len(body), head) + body)

    return act
