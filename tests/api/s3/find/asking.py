"""Asks a server for folder sizes and rows, by command or by request."""

from __future__ import annotations

import json
from urllib.parse import quote, urlencode

from bleepstore.domain.find import COLUMNS
from tests.api.s3 import raw
from tests.support.commands import command
from tests.support.components import require_python

ALL_COLUMNS = ",".join(COLUMNS)


def du(server, *arguments, **environ):
    """Return the command's sums by folder."""
    return {each.pop("folder"): each for each in json.loads(command(server, "du", "--json", *arguments, **environ)[0])}


def query(server, sql, *arguments, **options):
    """Return the command's output and its errors."""
    require_python("duckdb", "duckdb")
    return command(server, "query", sql, *arguments, **options)


def selected(server, sql, *arguments, **environ):
    return lines_of(query(server, sql, "--format=json", *arguments, **environ)[0])


def ask(server, bucket, what, keys=None, **parameters):
    """Request one page. `what` is "usage" or "rows"."""
    named = {f"bleepstore-{what}": ""} | {name.replace("_", "-"): value for name, value in parameters.items()}
    return raw.request(server, "GET", f"/{bucket}?{urlencode(named, quote_via=quote)}", keys=keys)


def lines_of(text):
    return [json.loads(line) for line in text.splitlines()]


def start_upload(s3, bucket, key, *sizes, **options):
    upload = {"Bucket": bucket, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    for number, size in enumerate(sizes, 1):
        s3.upload_part(**upload, PartNumber=number, Body=bytes(size))
    return upload
