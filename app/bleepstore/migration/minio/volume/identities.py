"""Reads MinIO's users, groups, policies and service accounts, in the form of `mc admin cluster iam export`."""

from __future__ import annotations

import base64
from typing import Final

from bleepstore.config.state_file.schema import Entry
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.documents import from_json, parsed_bytes
from bleepstore.migration.minio.volume.obstacles import Obstacle, parsing

PARSED_MAX_BYTES: Final = 512 << 20  # of all identities together
TOKEN_MAX_BYTES: Final = 256 << 10

# The files of an export, with the folder and the ending of their objects' keys. Temporary credentials are left out.
FOLDERS: Final = {
    "policies": ("config/iam/policies", "/policy.json"),
    "users": ("config/iam/users", "/identity.json"),
    "groups": ("config/iam/groups", "/members.json"),
    "svcaccts": ("config/iam/service-accounts", "/identity.json"),
    "user_mappings": ("config/iam/policydb/users", ".json"),
    "group_mappings": ("config/iam/policydb/groups", ".json"),
}


def read(catalog: Catalog) -> dict[str, Entry]:
    """Return all identities or none, because a document that is left out could hold a Deny. Raises: Obstacle."""
    files: dict[str, Entry] = {name: {} for name in FOLDERS}
    total_bytes = 0
    for file, (folder, ending) in FOLDERS.items():
        for key in (each for each in catalog.system_keys(folder) if each.endswith(ending)):
            try:
                if (stored := catalog.system_document(key)) is not None:
                    total_bytes += parsed_bytes(stored)
                    if total_bytes > PARSED_MAX_BYTES:
                        raise Obstacle(f"with it, the identities take more than {PARSED_MAX_BYTES >> 20} MiB of memory")
                    files[file][key[len(folder) + 1 : -len(ending)]] = parse(file, stored)
            except Obstacle as error:
                raise Obstacle(f"{key}: {error}") from None
    return files


def parse(file: str, stored: bytes) -> Entry:
    """Raises: Obstacle."""
    with parsing("it"):
        document: Entry = dict(from_json(stored))
        if file == "policies":
            return dict(document.get("Policy", document))
        if file not in ("users", "svcaccts"):
            return document
        found = dict(document["credentials"])
        return found if file == "users" else found | {"parent": found["parentUser"], "sessionPolicy": _policy(found)}


def _policy(account: Entry) -> Entry | None:
    """Return a service account's own policy, which is a claim of its token. Without one, it has its user's rights."""
    if len(account["sessionToken"]) > TOKEN_MAX_BYTES:
        raise ValueError(f"its token is larger than {TOKEN_MAX_BYTES >> 10} KiB")
    claims = from_json(base64.urlsafe_b64decode(account["sessionToken"].split(".", 2)[1] + "=="))
    if claims["sa-policy"] == "inherited-policy":
        return None
    return dict(from_json(base64.b64decode(claims["sessionPolicy"])))
