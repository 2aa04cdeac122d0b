"""ListAuditEntries reads the audit log backwards."""

from __future__ import annotations

import json

import pytest

from bleepstore.admin.audit import READ_MAX_BYTES
from tests.api.admin.api import Admin
from tests.api.admin.conftest import TOKEN
from tests.support.ports import free_port


@pytest.mark.full
def test_pages_cover_a_long_log_once_and_skip_a_damaged_line(start_server, tmp_path):
    lines = [json.dumps({"key": "größe", "n": n, "more": "x" * (READ_MAX_BYTES // 100)}) for n in range(250)]
    lines.insert(7, lines[0][:40])
    (path := tmp_path / "audit.log").write_text("\n".join(lines) + "\n")
    admin = Admin(free_port(), TOKEN)
    start_server(
        "--server.admin_bind",
        f"127.0.0.1:{admin.port}",
        "--auth.admin_token",
        TOKEN,
        "--observability.audit_file",
        str(path),
    )
    for limit in (60, 1000):
        found, after = [], ""
        while after is not None:
            page = admin.ask("GET", f"/admin/audit?text=gr%C3%B6&limit={limit}&after={after}").body
            found, after = found + [each["n"] for each in page["entries"]], page["next"]
        assert found == list(reversed(range(250)))
