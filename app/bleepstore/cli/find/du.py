"""`bleepstore du`."""

from __future__ import annotations

import sys
from argparse import ArgumentTypeError
from collections.abc import Mapping
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.find import s3_access
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.domain import find
from bleepstore.observe.terminal import notify, print_json, printable
from bleepstore.s3_client.find import folder_sizes
from bleepstore.util.sizes import binary_size

_TITLES: Final = ("OBJECTS", "SIZE", "OLD VERSIONS", "OLD SIZE", "MARKERS", "UPLOADS", "UPLOAD SIZE", "FOLDER")
_NEEDS: Final = {
    "old_versions": "old versions and delete markers need s3:ListBucketVersions",
    "uploads": "unfinished uploads need s3:ListBucketMultipartUploads",
    "upload_bytes": "the sizes of unfinished uploads need s3:ListMultipartUploadParts",
}
_LOGICAL: Final = "copies and forks share their bytes, and redundancy is not counted, so the disks' use differs"


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("du", run, text, "BUCKET[/PREFIX]")
    parser.add_argument("location", metavar="BUCKET[/PREFIX]", help="what to add up; it may begin with s3://")
    parser.add_argument(
        "--depth", type=_depth, default=1, metavar="N", help="levels of folders to show; 0: only the total; default: 1"
    )
    parser.add_argument(
        "--sort",
        choices=("name", "size"),
        default="name",
        help="size: the most bytes of all kinds first; default: name",
    )
    parser.add_argument("--json", action="store_true", dest="as_json", help="print JSON, with sizes in bytes")
    s3_access.add_flags(parser)


def run(invocation: Invocation) -> int:
    options = invocation.options
    bucket, prefix = s3_access.location(options.location)
    send, headers = s3_access.fetcher(invocation, bucket), dict[str, str]()

    def fetch(query: Mapping[str, str]) -> tuple[Mapping[str, str], bytes]:
        page = send(query)
        headers.update(page[0])
        return page

    totals = folder_sizes(fetch, prefix, options.depth)
    names = sorted(totals)
    if options.sort == "size":
        names.sort(key=lambda name: -find.all_bytes(totals[name]))
    if options.as_json:
        print_json([{"folder": name, **dict(zip(find.COUNTS, totals[name], strict=True))} for name in names])
    else:
        cells = [[*map(tables.shown, totals[name], find.COUNTS), printable(f"{bucket}/{name}")] for name in names]
        sys.stdout.write(tables.aligned([_TITLES, *cells], [title != "FOLDER" for title in _TITLES]))
        sys.stdout.flush()
        notify(f"sizes are logical: {_LOGICAL}")
    if trash_bytes := int(headers.get(find.TRASH_HEADER, 0)):
        notify(f"not included: {binary_size(trash_bytes)} in the trash of the whole bucket")
    for name, count in zip(find.COUNTS, totals[prefix], strict=True):
        if count is None and name in _NEEDS:
            notify(f"not shown: {_NEEDS[name]}")
    return OK


def _depth(text: str) -> int:
    if not (text.isascii() and text.isdigit() and int(text) <= find.DEPTH_MAX):
        raise ArgumentTypeError(f"expected a whole number from 0 to {find.DEPTH_MAX}, not {text}")
    return int(text)
