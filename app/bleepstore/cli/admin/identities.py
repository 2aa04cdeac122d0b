"""The `users`, `keys`, `groups` and `policies` subcommands of `bleepstore admin`."""

from __future__ import annotations

import argparse
import sys
from functools import partial
from typing import Any, Final

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import (
    Add,
    Options,
    add_enable_disable,
    add_quota,
    list_all,
    named,
    print_one,
    print_rows,
    prints_json,
    remove,
    show,
)
from bleepstore.cli.admin.user_input import expiry, policy_of, read_file, secret_from_stdin, warn_of_misspellings
from bleepstore.domain.identities import replacement_warning
from bleepstore.observe.terminal import print_json

_USER_COLUMNS: Final = ("name", "enabled", "source", "groups", "policies", "access_keys")
_KEY_COLUMNS: Final = ("access_key", "user", "enabled", "expires", "source", "created", "last_use", "narrowed", "label")
_ROLE_COLUMNS: Final = ("name", "created", "last_use", "policies", "description")


def add_users(add: Add) -> None:
    add("list", partial(list_all, "users", _USER_COLUMNS), "List all users.")
    named(add("show", _show_user, "Show a user and their access keys.", "NAME"), "users")
    parser = named(add("add", _create_user, "Add a user. Then give them a key with `admin keys add`.", "NAME"), "users")
    parser.add_argument(
        "--policy", action="append", default=[], metavar="POLICY", help="attach this policy; may be repeated"
    )
    parser.add_argument(
        "--group", action="append", default=[], metavar="GROUP", help="add the user to this group; may be repeated"
    )
    named(
        add("remove", partial(remove, "users"), "Remove a user and their access keys. Their buckets are kept.", "NAME"),
        "users",
    )
    text = (
        "Revoke all of a user's temporary credentials, including role sessions, and end their console logins, shared "
        "links and watches. Disable a leaked key first. The root user's name is root, and openid:all stands for "
        "everyone who has signed in through an identity provider."
    )
    named(add("revoke-sessions", _revoke_sessions, text, "NAME"), "users")
    add_quota(add, "users", "a user, across all buckets")
    add_enable_disable(add, "users", "a user. A disabled user's keys and sessions do not work")


def _show_user(client: AdminClient, options: Options) -> None:
    show("users", client, options)
    if options.as_json:
        return
    try:
        keys = list(client.all("credentials", user=options.name))
    except AdminError as error:
        if error.status != 403:  # 403: the caller may read users but not list their keys
            raise
        return
    if keys:
        print()
        _print_keys(keys, options)


def _create_user(client: AdminClient, options: Options) -> None:
    body = {"name": options.name, "policies": options.policy, "groups": options.group}
    print_one(client.request("POST", "users", body=body), options)


def _revoke_sessions(client: AdminClient, options: Options) -> None:
    client.request("DELETE", "users", options.name, "sessions")


def add_keys(add: Add) -> None:
    parser = add("list", _list_keys, "List access keys, with their last use.")
    parser.add_argument("--user", metavar="USER", help="list only this user's keys")
    parser = add("add", _create_key, "Add an access key and print its secret key, which is shown only once.", "USER")
    parser.add_argument("user", metavar="USER", help="the user who owns the key")
    parser.add_argument("--access-key", metavar="ID", help="the access key ID; default: random")
    _add_key_options(parser)
    named(add("show", _show_key, "Show an access key, without its secret.", "KEY"), "credentials")
    parser = named(add("change", _change_key, "Change a key's expiry, policy, label or secret.", "KEY"), "credentials")
    _add_key_options(parser)
    parser.add_argument(
        "--no-policy", action="store_true", help="remove the key's policy and any policies that it inherited"
    )
    named(add("remove", partial(remove, "credentials"), "Remove an access key.", "KEY"), "credentials")
    add_enable_disable(add, "credentials", "an access key")


def _add_key_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--expires",
        type=expiry,
        metavar="WHEN",
        help="when the key expires: a duration such as 90d or 12h, a date, or never",
    )
    parser.add_argument(
        "--policy",
        metavar="FILE",
        help="a policy that restricts what the user may do with this key; - for standard input",
    )
    parser.add_argument("--label", metavar="TEXT", help="a human-readable name for the key")
    parser.add_argument(
        "--secret-stdin", action="store_true", help="read the secret key from the first line of standard input"
    )


def _list_keys(client: AdminClient, options: Options) -> None:
    _print_keys(list(client.all("credentials", user=options.user)), options)


def _print_keys(keys: list[dict[str, Any]], options: Options) -> None:
    if not prints_json(keys, options):
        rows = [_in_words(key) | {"narrowed": bool(key["policy"] or key.get("inherited_policies"))} for key in keys]
        print_rows(rows, _KEY_COLUMNS, options)


def _show_key(client: AdminClient, options: Options) -> None:
    key = client.request("GET", "credentials", options.name)
    print_one(key if options.as_json else _in_words(key), options)


def _in_words(found: dict[str, Any]) -> dict[str, Any]:
    """Return a key or role with its last use as text. An older server reports no use."""
    use: dict[str, Any] = found.get("last_use") or {"state": "unknown"}
    text, since = use["state"], use.get("tracked_since") or ""
    if text == "not_since_tracked":
        text = f"not since {since[:16]}Z"
    elif text == "used":
        # After a restore, or on a read-only server, later uses may be missing.
        doubt = "" if since and since <= use["time"] else " or later"
        text = f"{use['time'][:16]}Z{doubt} ({use['service']})"
    return found | {"last_use": text}


def _create_key(client: AdminClient, options: Options) -> None:
    body = {"user": options.user, "access_key": options.access_key, **_key_fields(options)}
    print_one(client.request("POST", "credentials", body=body), options)
    warn_of_misspellings(body)


def _change_key(client: AdminClient, options: Options) -> None:
    body = ({"policy": None} if options.no_policy else {}) | _key_fields(options)
    print_one(client.request("PATCH", "credentials", options.name, body=body), options)
    warn_of_misspellings(body)


def _key_fields(options: Options) -> dict[str, Any]:
    """Return the fields of an access key that the command-line options specify.

    A field whose option was not given is left out. The field `expires` is None if the key should never expire. No other
    field is ever None.
    """
    found: dict[str, Any] = {}
    if options.expires is not None:
        found["expires"] = options.expires or None
    if options.policy is not None:
        found["policy"] = policy_of(options.policy)
    if options.label is not None:
        found["label"] = options.label
    if options.secret_stdin:
        found["secret_key"] = secret_from_stdin()
    return found


def add_roles(add: Add) -> None:
    add("list", _list_roles, "List all roles, with their last use.")


def _list_roles(client: AdminClient, options: Options) -> None:
    roles = list(client.all("roles"))
    print_rows(roles if options.as_json else [_in_words(each) for each in roles], _ROLE_COLUMNS, options)


def add_groups(add: Add) -> None:
    add("list", partial(list_all, "groups", ("name", "enabled", "member_count", "policies")), "List all groups.")
    named(add("show", _show_group, "Show a group and its members.", "NAME"), "groups")
    named(add("add", _create_group, "Add a group.", "NAME"), "groups")
    named(add("remove", partial(remove, "groups"), "Remove an empty group.", "NAME"), "groups")
    for name, method, text in (
        ("join", "PUT", "Add users to a group."),
        ("leave", "DELETE", "Remove users from a group."),
    ):
        parser = named(add(name, partial(_change_members, method), text, "NAME USER …"), "groups")
        parser.add_argument("users", nargs="+", metavar="USER", help="the names of the users")
    add_enable_disable(add, "groups", "a group. A disabled group's policies do not apply")


def _create_group(client: AdminClient, options: Options) -> None:
    print_one(client.request("POST", "groups", body={"name": options.name}), options)


def _show_group(client: AdminClient, options: Options) -> None:
    group = client.request("GET", "groups", options.name)
    group["members"] = [each["name"] for each in client.all(f"groups/{options.name}/members")]
    print_one(group, options)


def _change_members(method: str, client: AdminClient, options: Options) -> None:
    for user in options.users:
        group = client.request(method, "groups", options.name, "members", user)
    print_one(group, options)


def add_policies(add: Add) -> None:
    add("list", _list_policies, "List all policies.")
    named(
        add("show", _show_policy, "Print a policy as JSON. With --json, also list where it is attached.", "NAME"),
        "policies",
    )
    parser = named(
        add("put", _put_policy, "Add a policy, or replace it everywhere it is attached.", "NAME FILE"), "policies"
    )
    parser.add_argument("file", metavar="FILE", help="JSON policy document; - for standard input")
    named(
        add("remove", partial(remove, "policies"), "Remove a policy that is not attached to anyone.", "NAME"),
        "policies",
    )
    for name, method, text in (
        ("attach", "PUT", "Attach a policy to a user or group."),
        ("detach", "DELETE", "Detach a policy from a user or group."),
    ):
        parser = named(add(name, partial(_attach, method), text, "NAME (--user USER | --group GROUP)"), "policies")
        to = parser.add_mutually_exclusive_group(required=True)
        to.add_argument("--user", metavar="USER", help="the user's name")
        to.add_argument("--group", metavar="GROUP", help="the group's name")


def _list_policies(client: AdminClient, options: Options) -> None:
    found = list(client.all("policies"))
    print_rows(found, ("name", "source", "description"), options)
    for each in found:
        if each["replaces_built_in"]:
            print(f"bleepstore: {replacement_warning(each['name'])}", file=sys.stderr)


def _show_policy(client: AdminClient, options: Options) -> None:
    policy = client.request("GET", "policies", options.name)
    if options.as_json:
        print_json(policy | {"attachments": client.request("GET", "policies", options.name, "attachments")})
    else:
        print_json(policy["document"])


def _put_policy(client: AdminClient, options: Options) -> None:
    policy = client.request("PUT", "policies", options.name, body=read_file(options.file))
    print_one(policy, options)
    warn_of_misspellings(policy)


def _attach(method: str, client: AdminClient, options: Options) -> None:
    kind, name = ("users", options.user) if options.user else ("groups", options.group)
    print_one(client.request(method, kind, name, "policies", options.name), options)
