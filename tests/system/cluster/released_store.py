"""An embedded store that a released version filled with every kind of object."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from tests.support.servers import RunningServer
from tests.system.released.dump import differences, dump
from tests.system.released.identities import dump_identities

RELEASED = "schema8-v0.4-local"
SETTINGS = {
    "BLEEPSTORE_STORAGE_UPLOAD_EXPIRY_DAYS": "3650",
    "BLEEPSTORE_AUTH_USERS": '[{"name": "ann", "access_key": "ann-key", "secret_key": "ann-secret-of-a-test"}]',
    "BLEEPSTORE_ENCRYPTION_KEYS": "released:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
    "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
}


def assert_has_the_released_data(server: RunningServer, folder: Path) -> None:
    def is_read(key: str) -> bool:
        return not key.startswith("public/") or key.endswith("00")

    before: dict[str, Any] = json.loads((folder / "dump.json").read_text())
    for bucket in before.values():
        bucket["versions"] = [each for each in bucket["versions"] if is_read(each["key"])]
    found = differences(before, dump(server.client(), is_read=is_read))
    assert not found, "\n".join(found)
    assert differences(json.loads((folder / "identities.json").read_text())["dump"], dump_identities(server)) == []
