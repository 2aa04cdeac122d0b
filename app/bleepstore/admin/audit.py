"""The admin API view that reads the audit log."""

from __future__ import annotations

import json
import os
import re
from contextlib import suppress
from typing import Any, Final

import flask

from bleepstore import runtime
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.admin.errors import NotFound
from bleepstore.core.mode import Effect
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.observe.audit_file import rotated_files

bp = flask.Blueprint("audit", __name__)

READ_MAX_BYTES: Final = 4 << 20
_POSITION: Final = re.compile("[0-9]{1,20}-[0-9]{1,18}")


@bp.get("/audit")
@allowed(Effect.READ, "admin:ReadAuditLog")
def list_audit_entries() -> dict[str, Any]:
    """Return entries, newest first. `after` is the inode of a file and the offset at which the previous page ended."""
    query, path = call().query(*PAGED, "text"), call().server.config.observability.audit_file
    paging = Paging.of(query)
    if not path:
        raise NotFound("This server keeps no audit log. Set observability.audit_file to switch it on.")
    if paging.after and not _POSITION.fullmatch(paging.after):
        raise ValidationError("after has to be the value of next in the previous page.")
    try:
        return runtime.offload_scan(_read_backwards, path, paging, query.text("text") or "")
    except OSError as error:
        raise NotFound(f"The audit log {path} cannot be read: {error.strerror}.") from None


def _read_backwards(path: str, paging: Paging, text: str) -> dict[str, Any]:
    if not os.path.isfile(path):  # reading a pipe would take its lines away
        raise NotFound(f"The audit log {path} is not a regular file, so it cannot be read back.")
    inode, _, offset = paging.after.partition("-")
    files = ((each, os.stat(each)) for each in (path, *rotated_files(path)))
    found = next(((each, status) for each, status in files if inode in ("", str(status.st_ino))), None)
    if found is None:  # the file has been deleted since the previous page
        return {"entries": [], "next": None}
    path, status = found
    with open(path, "rb") as file:
        end = min(status.st_size, int(offset or status.st_size))
        start = file.seek(max(0, end - READ_MAX_BYTES))
        lines = file.read(end - start).splitlines(keepends=True)
    wanted = json.dumps(text)[1:-1].lower().encode()  # escaped as in the file
    entries: list[object] = []
    # The first line may be incomplete. The next page has all of it.
    for line in reversed(lines[1:] if start and len(lines) > 1 else lines):
        if len(entries) == paging.limit:
            break
        end -= len(line)
        if line.startswith(b"{") and wanted in line.replace(b'", "key": "', b"/").lower():  # as in bucket/key
            with suppress(ValueError):  # a full disk has cut the line short
                entries.append(json.loads(line))
    if end:
        return {"entries": entries, "next": f"{status.st_ino}-{end}"}
    older = next(files, None)
    return {"entries": entries, "next": older and f"{older[1].st_ino}-{older[1].st_size}"}
