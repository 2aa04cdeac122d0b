"""The commands `admin user` and `admin policy`, which use MinIO's admin API (specs/minio-admin.md)."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any, Final

from bleepstore.minio.mc.call import OK, Call, Failed
from bleepstore.minio.mc.remote import connect_admin, resolve
from bleepstore.s3_client.client import Pairs
from bleepstore.util.text_files import read_bytes

POLICY_MAX_BYTES: Final = 256 << 10


def add(call: Call) -> int:
    name, secret_key = call.keys(call.words[1:])
    _request(call, "PUT", "add-user", [("accessKey", name)], {"secretKey": secret_key, "status": "enabled"})
    call.say(f"Added user `{name}` successfully.", accessKey=name, userStatus="enabled")
    return OK


def list_all(call: Call) -> int:
    for name, user in sorted(_request(call, "GET", "list-users").items()):
        status, policies = user.get("status", ""), user.get("policyName", "")
        call.say(f"{status:<9}  {name:<20}  {policies}", accessKey=name, policyName=policies, userStatus=status)
    return OK


def info(call: Call) -> int:
    name = call.words[1]
    user = _request(call, "GET", "user-info", [("accessKey", name)])
    status, policies, groups = user.get("status", ""), user.get("policyName", ""), user.get("memberOf") or []
    text = f"AccessKey: {name}\nStatus: {status}\nPolicyName: {policies}\nMemberOf: [{' '.join(groups)}]"
    call.say(text, accessKey=name, policyName=policies, userStatus=status, memberOf=[{"name": each} for each in groups])
    return OK


def create_policy(call: Call) -> int:
    _, name, path = call.words
    _request(call, "PUT", "add-canned-policy", [("name", name)], read_bytes(path, POLICY_MAX_BYTES))
    call.say(f"Created policy `{name}` successfully.", policy=name)
    return OK


def attach_policy(call: Call) -> int:
    policies = call.words[1:]
    holder = {kind: call.flags[kind] for kind in ("user", "group") if call.flags.get(kind)}
    if len(holder) != 1:
        raise Failed("give either --user or --group")
    _request(call, "POST", "idp/builtin/policy/attach", (), {"policies": policies, **holder})
    [(kind, name)] = holder.items()
    text = f"Attached Policies: [{' '.join(policies)}]\nTo {kind.title()}: {name}"
    call.say(text, policiesAttached=policies, **holder)
    return OK


def _request(
    call: Call, method: str, operation: str, query: Pairs = (), body: bytes | dict[str, object] = b""
) -> dict[str, Any]:
    """Return the document that a GET yields. Fields in `body`, and the list of users, travel encrypted."""
    from bleepstore.auth import minio_messages  # imported here to keep health checks fast

    target = resolve(call, call.words[0], needs_bucket=False)
    secret_key = target.alias.secret_key
    if isinstance(body, dict):
        body = minio_messages.seal(json.dumps(body).encode(), secret_key)
    target = replace(target, client=connect_admin(call, target.alias))
    text = target.send(method, f"admin/v3/{operation}", query, body=body).body
    if operation == "list-users":
        try:
            text = minio_messages.unseal(text, secret_key)
        except minio_messages.Unreadable:
            raise Failed("the server's response is not encrypted with the alias's secret key") from None
    return dict(json.loads(text)) if method == "GET" else {}
