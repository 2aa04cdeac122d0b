"""Rejected calls to either administration API are recorded in the audit log."""

from __future__ import annotations

from pathlib import Path

from tests.api.admin.api import Admin
from tests.api.admin.conftest import user_with
from tests.support.audit_log import audit_records as audit_lines
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import eventually
from tests.system.server.wire import Wire


def test_rejected_admin_calls_are_audited_with_principal_and_action(
    administered: RunningServer, admin: Admin, name: str
) -> None:
    keys = user_with(admin, name, "readonly")
    assert admin.ask("DELETE", f"/admin/users/{name}", keys=keys).code == "AccessDenied"
    draft = Draft("DELETE", f"/minio/admin/v3/remove-user?accessKey={name}", region="")
    with Wire(administered.port) as wire:
        wire.send(sign(draft, Keys(*keys)).wire())
        assert wire.answer("DELETE").status == 403
    path = Path(administered.environ["BLEEPSTORE_OBSERVABILITY_AUDIT_FILE"])

    def logged() -> list[tuple[str, str, str]]:
        found = audit_lines(path)
        operations = {each["request_id"]: each["operation"] for each in found if "event" not in each}
        return [
            (each["code"], each["action"], operations[each["request_id"]])
            for each in found
            if each.get("event") == "identity.refused"
            and each["principal"] == name
            and each["request_id"] in operations  # the request's own line is written after it completes
        ]

    assert eventually(lambda: len(logged()) == 2)
    operations = ["AdminDeleteUser", "MinioRemoveUser"]  # two workers may write their lines in either order
    assert sorted(logged()) == [("AccessDenied", each, each) for each in operations]
