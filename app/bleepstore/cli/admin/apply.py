"""`bleepstore admin apply FILE`: creates or updates the policies, users and access keys that a file declares.

    policies:
      - {name: photos, document: {Version: "2012-10-17", Statement: […]}}
    users:
      - {name: ann, policies: [photos]}
    keys:
      - {access_key: ann-key, user: ann, secret_key_file: ann.secret}

Paths are relative to the file's directory. ${NAME} is expanded as in a configuration file, except in policy documents.
Applying a file again changes only what differs from the server's state. Users, keys and policies that the file omits
are never removed.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Add, Options, print_rows
from bleepstore.config import ConfigError
from bleepstore.config.file_formats import read_document
from bleepstore.config.kinds import nearest, without_value
from bleepstore.config.variables import Variables
from bleepstore.util.text_files import read_secret

PAUSE_S: Final = 1.0  # between attempts to reach a server that is not responding yet
WAIT_MAX_S: Final = 3_600
ENTRIES_MAX: Final = 10_000  # the most policies, users or keys in a file, each counted separately

_NAMES: Final = {
    "policies": ("name", "document"),
    "users": ("name", "policies"),
    "keys": ("access_key", "user", "secret_key", "secret_key_file", "policy"),
}
_DOCUMENTS: Final = ("document", "policy")  # not expanded: ${…} in these fields is a policy variable

Entry = Mapping[str, Any]


class Change(NamedTuple):
    """One change that was applied, as a row of the command's output."""

    kind: str
    name: str
    change: str


def add_apply(add: Add) -> None:
    parser = add("apply", _apply, "Create or update the policies, users and access keys that a file declares.", "FILE")
    parser.add_argument("file", metavar="FILE", help="YAML, TOML or JSON with lists of policies, users and keys")
    parser.add_argument(
        "--wait", type=int, default=0, metavar="SECONDS", help="how long to wait for the server to become available"
    )


def _apply(client: AdminClient, options: Options) -> None:
    wanted = read(options.file)
    _wait(client, min(options.wait, WAIT_MAX_S))
    done: list[dict[str, Any]] = []
    try:
        for action, kind in ((_apply_policy, "policies"), (_apply_user, "users"), (_apply_key, "keys")):
            for entry in wanted[kind]:
                done += (each._asdict() for each in action(client, entry))
    finally:  # if a request fails, still print the changes that were already applied
        print_rows(done, Change._fields, options)


def _wait(client: AdminClient, seconds: int) -> None:
    until_s = time.monotonic() + seconds
    while True:
        try:
            client.request("GET", "status")
        except AdminError as error:
            if (error.status and error.status < 500) or time.monotonic() >= until_s:
                raise
            time.sleep(PAUSE_S)
        else:
            return


def _apply_policy(client: AdminClient, entry: Entry) -> Iterator[Change]:
    name, document = entry["name"], entry["document"]
    before = _get_or_none(client, "policies", name)
    if before is None or before["document"] != document:
        client.request("PUT", "policies", name, body=document)
        yield Change("policy", name, "created" if before is None else "changed")


def _apply_user(client: AdminClient, entry: Entry) -> Iterator[Change]:
    """Create or update a user, so that they have exactly the policies that the file's entry lists.

    An existing user's groups and enabled state do not change.
    """
    name, policies = entry["name"], [str(each) for each in entry.get("policies") or ()]
    before = _get_or_none(client, "users", name)
    if before is None:
        client.request("POST", "users", body={"name": name, "policies": policies})
        yield Change("user", name, "created")
        return
    for policy in policies:
        if policy not in before["policies"]:
            client.request("PUT", "users", name, "policies", policy)
            yield Change("user", name, f"has the policy {policy} now")
    for policy in before["policies"]:
        if policy not in policies:
            client.request("DELETE", "users", name, "policies", policy)
            yield Change("user", name, f"does not have the policy {policy} any more")


def _apply_key(client: AdminClient, entry: Entry) -> Iterator[Change]:
    """Create or update an access key.

    The secret key is sent on every run, even if it is unchanged. It cannot be compared with the current secret key,
    because the server never returns that.
    """
    name, user = entry["access_key"], entry["user"]
    changes = {"secret_key": entry["secret_key"], "policy": entry.get("policy")}
    before = _get_or_none(client, "credentials", name)
    if before is None:
        created = client.request("POST", "credentials", body={"access_key": name, "user": user, **changes})
        yield Change("key", name, f"created for {user}{_key_remarks(created, entry)}")
        return
    if before["user"] != user:
        raise AdminError(f"the access key {name} belongs to {before['user']}, not to {user}")
    changed = client.request("PATCH", "credentials", name, body=changes)
    yield Change("key", name, f"set{_key_remarks(changed, entry)}")


def _key_remarks(key: Entry, entry: Entry) -> str:
    """Return the remarks to print after an access key: whether it inherits a policy, and when it expires.

    Return "" if the key has neither an inherited policy nor an expiry date.
    """
    inherits = key.get("inherited_policies") or (key["policy"] and not entry.get("policy"))
    policy = "; inherits the policy of the key that applies the file" if inherits else ""
    return f"{policy}; expires {key['expires']}" if key["expires"] else policy


def _get_or_none(client: AdminClient, *path: str) -> dict[str, Any] | None:
    try:
        found: dict[str, Any] = client.request("GET", *path)
    except AdminError as error:
        if error.status == 404:
            return None
        raise
    return found


# -- The file ----------------------------------------------------------------------------------------------------


def read(path: str) -> dict[str, list[dict[str, Any]]]:
    """Parse the file and return its policies, users and access keys. Raises: ConfigError.

    If an access key has a `secret_key_file`, the secret is read from that file.
    """
    document = read_document(path) or {}
    if not isinstance(document, dict):
        raise ConfigError(f"{path}: expected {', '.join(_NAMES)}, each a list")
    _check_names(path, document, _NAMES)
    directory = os.path.dirname(path)
    return {
        kind: [_entry(f"{path}: {kind}", kind, each, directory) for each in _list(path, document, kind)]
        for kind in _NAMES
    }


def _list(path: str, document: Mapping[str, Any], kind: str) -> list[Any]:
    entries = document.get(kind) or []
    if not isinstance(entries, list) or len(entries) > ENTRIES_MAX:
        raise ConfigError(f"{path}: {kind} has to be a list of at most {ENTRIES_MAX} entries")
    return entries


def _entry(source: str, kind: str, given: Any, directory: str) -> dict[str, Any]:
    if not isinstance(given, dict):
        raise ConfigError(f"{source}: expected entries with {', '.join(_NAMES[kind])}")
    _check_names(source, given, _NAMES[kind])
    given = {
        name: value if name in _DOCUMENTS else _expanded(f"{source}: {name}", value) for name, value in given.items()
    }
    texts = ("access_key", "user", "secret_key", "secret_key_file") if kind == "keys" else ("name",)
    entry = {
        name: str(value) if name in texts else _as_json(value) for name, value in given.items() if value is not None
    }
    if kind == "keys":
        entry["secret_key"] = _secret(f"{source}: {entry.get('access_key', '')}", entry, directory)
    needed = {"policies": ("name", "document"), "users": ("name",), "keys": ("access_key", "user")}[kind]
    for name in needed:
        if not entry.get(name):
            raise ConfigError(
                f"{source}: {name} is missing in {entry.get('name') or entry.get('access_key') or 'an entry'}"
            )
    if not isinstance(entry.get("policies", []), list):
        raise ConfigError(f"{source}: the policies of {entry['name']} have to be a list of names")
    return entry


def _expanded(source: str, value: object) -> object:
    try:
        return Variables(os.environ).expand(value)
    except ValueError as error:
        raise ConfigError(f"{source}: {error}") from None


def _secret(source: str, entry: Mapping[str, str], directory: str) -> str:
    if ("secret_key" in entry) == ("secret_key_file" in entry):
        raise ConfigError(f"{source}: give either secret_key or secret_key_file")
    if "secret_key" in entry:
        return entry["secret_key"]
    try:
        return read_secret(os.path.join(directory, entry["secret_key_file"]), keeps_blanks=True)
    except ValueError as error:
        raise ConfigError(f"{source}: {error}") from None


def _check_names(source: str, given: Mapping[Any, Any], known: Mapping[str, Any] | tuple[str, ...]) -> None:
    for name in given:
        if name not in known:
            near = nearest(str(name), sorted(known))
            raise ConfigError(
                f"{source}: {without_value(str(name))} is unknown; "
                + (f"did you mean {near}?" if near else f"there are {', '.join(known)}")
            )


def _as_json(value: Any) -> Any:
    """Convert a value to JSON types. This is needed because YAML parses the policy version 2012-10-17 as a date."""
    return json.loads(json.dumps(value, default=str))


__all__ = ["add_apply"]
