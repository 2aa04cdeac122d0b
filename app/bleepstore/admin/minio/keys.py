"""The operations behind `mc admin accesskey` and `mc admin user svcacct`.

They manage a user's additional access keys, which MinIO calls service accounts.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any, Final

from bleepstore import runtime
from bleepstore.admin.minio import rewriting
from bleepstore.admin.minio.call import (
    NO_KEY,
    BadRequest,
    Call,
    Fields,
    MinioError,
    NoSuchOperation,
    no_content,
    read_status,
)
from bleepstore.admin.minio.policies import to_identity_policy
from bleepstore.core.identities import users
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import AccessKey, User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.principals import ROOT
from bleepstore.s3.request import S3Response

# The expiry date reported for a key that never expires; `mc` fails without a date.
NEVER: Final = "1970-01-01T00:00:00Z"
# MinIO's Terraform provider compares the whole message to detect that a service account was deleted.
_GONE: Final = "The specified service account is not found (Specified service account does not exist)"
_NO_POLICY: Final = ({"Version": "", "Statement": None}, {"Version": "", "Statement": []})


def add(call: Call) -> S3Response:
    """Create an access key for the user that the request names, or for the caller if it names none."""
    fields = call.sealed_fields()
    owner = call.user_name(fields.text("targetUser") or call.request.principal.name)
    call.permissions.as_iam("CreateAccessKey", User, owner)
    call.permissions.protect_root(owner)
    expires_ms = _expiry(call, fields.text("expiration"))
    policy = _policy(fields, "policy")
    new = rewriting.to_store(policy, None) if policy else rewriting.Texts("")
    key, secret = users.create_key(
        call.identities,
        call.by,
        owner,
        call.now_ms,
        key_id=fields.text("accessKey"),
        secret=fields.text("secretKey"),
        label=fields.text("name"),
        description=fields.text("description") or fields.text("comment"),
        policy=new.document,
        sent=new.sent,
        expires_ms=expires_ms,
    )
    return call.sealed(
        {
            "credentials": {
                "accessKey": key.name,
                "secretKey": secret,
                "sessionToken": "",
                "expiration": _expiration(key),
            }
        }
    )


def update(call: Call) -> S3Response:
    """Update an access key with the fields in the request. An expiry date in 1970 or earlier removes the expiry."""
    key, fields = _need(call), call.sealed_fields()
    status, expiration = fields.text("newStatus"), fields.text("newExpiration")
    secret, policy = fields.text("newSecretKey"), _policy(fields, "newPolicy")
    if policy == "" and not key.policy:
        policy = None  # the key has no policy to remove, and its inherited restrictions must stay
    call.permissions.update_key(key.user, gives_access=bool(secret or expiration) or policy is not None)
    expires_ms = _expiry(call, expiration)
    new = rewriting.to_store(policy, key) if policy else rewriting.Texts("")
    users.update_key(
        call.identities,
        call.by,
        key.name,
        is_enabled=read_status(status) if status else None,
        secret=secret,
        label=fields.optional("newName"),
        description=fields.optional("newDescription"),
        policy=None if policy is None else new.document,
        sent=new.sent,
        expires_ms=expires_ms,
        never_expires=bool(expiration) and expires_ms is None,
    )
    return no_content()


def delete(call: Call) -> S3Response:
    key = _need(call)
    call.permissions.as_iam("DeleteAccessKey", User, key.user)
    users.delete_key(call.identities, call.by, key.name)
    return no_content()


def info(call: Call) -> S3Response:
    try:
        key = _need(call)
    except NoSuchEntity:
        raise MinioError(NO_KEY, 404, _GONE) from None
    call.permissions.as_iam("ListAccessKeys", User, key.user)
    # Report "never expires" as null here, because `mc` would display NEVER from this response as a date in the past.
    never = {"expiration": None} if key.expires_ms is None else {}
    return call.sealed({**_described(call, key), "policy": rewriting.as_sent(key), **never})


def info_of_session(call: Call) -> S3Response:
    """Handle a request for information about temporary credentials, by always raising NoSuchEntity.

    The server does not store temporary credentials, so it cannot look them up. `mc admin accesskey info` sends this
    request when its lookup of an ordinary access key has failed.
    """
    raise NoSuchEntity(f"There is no access key {call.need('accessKey')}. Temporary credentials are not stored.")


def list_of_user(call: Call) -> S3Response:
    owner = call.user_name(call.get("user") or call.request.principal.name)
    return call.sealed({"accounts": [_described(call, key) for key in _keys_of(call, owner)]})


def list_all(call: Call) -> S3Response:
    """List the access keys of all users, of the users that the request names, or of the caller.

    Temporary credentials are not stored, so they are not listed.
    """
    if call.get("listType") not in ("", "all", "svcacc-only", "users-only"):
        raise NoSuchOperation("This listType is not supported. Temporary credentials are not stored.")
    owners = [call.user_name(name) for name in call.all("users")]
    if call.get("all") == "true":
        call.permissions.as_iam("ListAccessKeys", User)
        stored = [user.name for user in call.identities.all(User) if user.name != ROOT]
        everybody = runtime.paced([ROOT, *call.identities.fixed, *stored])
        owners = [name for name in everybody if not call.permissions.is_denied("ListAccessKeys", User, name)]
    lists_keys = call.get("listType") != "users-only"
    return call.sealed(
        {
            call.shown_name(owner): {
                "serviceAccounts": [_described(call, key) for key in _keys_of(call, owner)] if lists_keys else [],
                "stsKeys": [],
            }
            for owner in runtime.paced(owners or [call.request.principal.name])
        }
    )


def _keys_of(call: Call, owner: str) -> list[AccessKey]:
    """Return a user's additional access keys. Raises: NoSuchEntity.

    The user's primary access key, whose name is the same as the user's name, is left out.
    """
    call.permissions.as_iam("ListAccessKeys", User, owner)
    return [key for key in users.keys_of(call.identities, owner) if key.name != owner]


def _need(call: Call) -> AccessKey:
    """Return the access key that the request names. Raises: NoSuchEntity, AccessDenied."""
    name = call.need("accessKey")
    key = call.identities.find(AccessKey, name)
    if key is None or key.user == name:
        raise NoSuchEntity(f"There is no such access key: {name}. A user's primary key is managed with the user.")
    if call.request.method != "GET":
        call.permissions.protect_root(key.user)
    return key


def _described(call: Call, key: AccessKey) -> dict[str, Any]:
    return {
        "parentUser": call.shown_name(key.user),
        "accountStatus": "on" if key.is_enabled else "off",
        "impliedPolicy": not key.limits,  # true if only the user's own policies apply
        "accessKey": key.name,
        "name": key.label,
        "description": key.description,
        "expiration": _expiration(key),
    }


def _expiration(key: AccessKey) -> str:
    return NEVER if key.expires_ms is None else iso_date(key.expires_ms)


def _policy(fields: Fields, name: str) -> str | None:
    """Return the policy in the field `name` as a string, or None if the field is absent.

    The client may send the policy as a JSON object or as a string. Return "" for a policy without statements, which
    MinIO's clients send to mean that the access key has no policy of its own.
    """
    value = fields.values.get(name)
    if not value:
        return None
    if value in _NO_POLICY:
        return ""
    return to_identity_policy(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False))


def _expiry(call: Call, text: str) -> int | None:
    """Parse an expiry date into milliseconds. Return None if the text is empty or means "never".

    Raises: BadRequest if the date is invalid or in the past.
    """
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise BadRequest("The expiration is not a date such as 2030-01-31T12:00:00Z.") from None
    if moment.year <= 1970:  # clients send different zero dates to mean "never"
        return None
    expires_ms = int((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp() * 1000)
    if expires_ms <= call.now_ms:
        raise BadRequest("The expiration is in the past.")
    return expires_ms
