"""Admin API views for access keys. A secret key is returned only once, when the access key is created."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from heapq import merge
from typing import Any

import flask

from bleepstore.admin import serializers
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.core.identities import users
from bleepstore.core.identities.directory import Identities
from bleepstore.core.last_use import LastUses
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import AccessKey, User
from bleepstore.domain.identity_errors import UnmodifiableEntity, ValidationError
from bleepstore.domain.principals import ROOT, key_subject

bp = flask.Blueprint("credentials", __name__, url_prefix="/credentials")

_CHANGEABLE = ("enabled", "expires", "policy", "label", "description", "secret_key")


@bp.get("")
@allowed(Effect.READ, "admin:ListServiceAccounts")
def list_credentials() -> dict[str, Any]:
    query = call().query(*PAGED, "user")
    paging, user = Paging.of(query), query.text("user")
    permissions = call().permissions
    permissions.as_iam("ListAccessKeys", User, user or "")
    found = (
        each
        for each in _all(call().identities, paging.after)
        if user in (None, each.user) and not permissions.is_denied("ListAccessKeys", User, each.user)
    )
    return paging.page("credentials", found, partial(_with_last_use, LastUses(call().store)), "access_key")


@bp.post("")
@allowed(Effect.WRITE, "admin:CreateServiceAccount")
def create_credential() -> tuple[dict[str, Any], int]:
    fields = call().fields("user", "access_key", "secret_key", "expires", "policy", "label", "description")
    user = fields.need("user")
    call().permissions.as_iam("CreateAccessKey", User, user)
    call().permissions.protect_root(user)
    key, secret = users.create_key(
        call().identities,
        call().by,
        user,
        call().store.now_ms(),
        key_id=fields.text("access_key") or "",
        secret=fields.text("secret_key") or "",
        label=fields.text("label") or "",
        description=fields.text("description") or "",
        policy=fields.document("policy") or "",
        expires_ms=_future(fields.moment_ms("expires")),
    )
    return serializers.credential(key) | {"secret_key": secret}, 201


@bp.get("/<access_key>")
@allowed(Effect.READ, "admin:ListServiceAccounts")
def get_credential(access_key: str) -> dict[str, Any]:
    key = _need(access_key)
    call().permissions.as_iam("ListAccessKeys", User, key.user)
    return _with_last_use(LastUses(call().store), key)


@bp.patch("/<access_key>")
@allowed(Effect.WRITE, "admin:UpdateServiceAccount")
def update_credential(access_key: str) -> dict[str, Any]:
    """Update an access key with the fields in the request. A null `expires` or `policy` clears that field."""
    fields = call().fields(*_CHANGEABLE)
    gives_access = any(map(fields.has, ("secret_key", "policy", "expires")))
    call().permissions.update_key(_owner(access_key), gives_access=gives_access)
    users.update_key(
        call().identities,
        call().by,
        access_key,
        is_enabled=fields.flag("enabled"),
        secret=fields.text("secret_key") or "",
        label=fields.text("label"),
        description=fields.text("description"),
        policy=(fields.document("policy") or "") if fields.has("policy") else None,
        expires_ms=_future(fields.moment_ms("expires")),
        never_expires=fields.has("expires") and fields.text("expires") is None,
    )
    return serializers.credential(_need(access_key))


@bp.delete("/<access_key>")
@allowed(Effect.WRITE, "admin:RemoveServiceAccount")
def delete_credential(access_key: str) -> tuple[str, int]:
    call().permissions.as_iam("DeleteAccessKey", User, _owner(access_key))
    users.delete_key(call().identities, call().by, access_key)
    return "", 204


def _with_last_use(uses: LastUses, key: AccessKey) -> dict[str, Any]:
    is_denied = call().permissions.is_denied("GetAccessKeyLastUsed", User, key.user)
    use = None if is_denied else serializers.last_use(uses, key_subject(key.name, key.created_ms), key.created_ms)
    return serializers.credential(key) | {"last_use": use}


def _owner(access_key: str) -> str:
    """Check that an access key may be changed, and return the name of the user who owns it.

    Raises: NoSuchEntity, UnmodifiableEntity, AccessDenied.
    """
    if access_key in _configured(call().identities):
        raise UnmodifiableEntity("This access key is in the server's configuration, and can only be changed there.")
    user = call().identities.need(AccessKey, access_key).user
    call().permissions.protect_root(user)
    return user


def _future(moment_ms: int | None) -> int | None:
    if moment_ms is not None and moment_ms <= call().store.now_ms():
        raise ValidationError("expires has to be in the future.")
    return moment_ms


def _need(access_key: str) -> AccessKey:
    return _configured(call().identities).get(access_key) or call().identities.need(AccessKey, access_key)


def _configured(identities: Identities) -> dict[str, AccessKey]:
    """Return the access keys that are defined in the server's configuration."""
    found = {each.access_key: AccessKey(name=each.access_key, user=name) for name, each in identities.fixed.items()}
    return found | {identities.root.access_key: AccessKey(name=identities.root.access_key, user=ROOT)}


def _all(identities: Identities, after: str) -> Iterator[AccessKey]:
    """Yield the stored and configured access keys in order of their ids, starting after the id `after`."""
    configured = _configured(identities)
    kept = (each for each in identities.all(AccessKey, after) if each.name not in configured)
    return merge((configured[name] for name in sorted(configured) if name > after), kept, key=lambda key: key.name)
