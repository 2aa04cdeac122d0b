"""IAM actions on the access keys of users, including the root user."""

from __future__ import annotations

from bleepstore.core.identities import users
from bleepstore.domain.identities import ARN_PREFIX, AccessKey, User
from bleepstore.domain.identity_errors import NoSuchEntity, UnmodifiableEntity, ValidationError
from bleepstore.domain.names import shown
from bleepstore.domain.principals import key_subject
from bleepstore.domain.xml_text import element
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call

_STATES = {"Active": True, "Inactive": False}


def create_access_key(call: Call) -> str:
    user = targets.target(call, User, or_caller=True)
    key, secret = users.create_key(call.identities, call.by, user.name, call.request.store.now_ms())
    return (
        f"<AccessKey>{element('UserName', user.name)}{element('AccessKeyId', key.name)}<Status>Active</Status>"
        f"{element('SecretAccessKey', secret)}{responses.date('CreateDate', key.created_ms)}</AccessKey>"
    )


def list_access_keys(call: Call) -> str:
    user = targets.target(call, User, or_caller=True)
    now_ms = call.request.store.now_ms()

    def render(name: str) -> str:
        key = call.identities.find(AccessKey, name)
        # A key without a stored record is defined in the server configuration.
        is_active = key is None or (key.is_enabled and (key.expires_ms is None or now_ms < key.expires_ms))
        return (
            f"{element('UserName', user.name)}{element('AccessKeyId', name)}"
            f"<Status>{'Active' if is_active else 'Inactive'}</Status>"
            f"{responses.date('CreateDate', 0 if key is None else key.created_ms)}"
        )

    return responses.page(call, "AccessKeyMetadata", responses.after(call, user.keys), render)


def update_access_key(call: Call) -> None:
    key, status = _key(call), call.need("Status")
    if status not in _STATES:
        raise ValidationError("Status must be Active or Inactive.")
    users.update_key(call.identities, call.by, key, is_enabled=_STATES[status])


def delete_access_key(call: Call) -> None:
    users.delete_key(call.identities, call.by, _key(call))


def get_access_key_last_used(call: Call) -> str:
    name = call.need("AccessKeyId")
    configured = call.identities.configured.get(name)
    key = AccessKey(name=name, user=configured.principal.name) if configured else call.identities.find(AccessKey, name)
    user = None if key is None else targets.find(call.identities, User, key.user)
    call.require(call.action, f"{ARN_PREFIX}user/*" if user is None else user.arn, named=name)
    if key is None or user is None:
        raise NoSuchEntity(f"The Access Key with id {shown(name)} cannot be found.")
    use = call.last_uses.of(key_subject(name, key.created_ms))
    details = element("ServiceName", "N/A") + element("Region", "N/A")  # as AWS describes a key without a known use
    if use is not None:
        details = element("ServiceName", use.service) + responses.when_and_where(call, use)
    return f"{element('UserName', user.name)}<AccessKeyLastUsed>{details}</AccessKeyLastUsed>"


def _key(call: Call) -> str:
    """Return the AccessKeyId parameter, after checking that the key can be changed.

    The key must belong to the user named by the UserName parameter, which defaults to the caller.

    Raises: AccessDenied, NoSuchEntity, UnmodifiableEntity.
    """
    user, name = targets.target(call, User, or_caller=True), call.need("AccessKeyId")
    if name not in user.keys:
        raise NoSuchEntity(f"The Access Key with id {shown(name)} cannot be found.")
    if user.is_fixed and call.identities.find(AccessKey, name) is None:
        raise UnmodifiableEntity(
            f"The access key {name} is in the server's configuration, and can only be changed there."
        )
    return name
