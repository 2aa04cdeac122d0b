"""IAM actions on the tags of users, roles, managed policies and identity providers."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bleepstore.core.identities import attachments
from bleepstore.domain.identities import IdentityRecord, Role, User
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call, Keys

Find = Callable[[Call, Keys], IdentityRecord]


def _tag(find: Find, call: Call) -> None:
    tags = call.tags()
    record = find(call, targets.keys_of_tags(tags))
    attachments.tag(call.identities, call.by, type(record), record.name, tags)


def _untag(find: Find, call: Call) -> None:
    names = call.members("TagKeys")
    record = find(call, {targets.TAGS_KEY: tuple(names)})
    attachments.untag(call.identities, call.by, type(record), record.name, names)


def _list(find: Find, call: Call) -> str:
    """Return all tags of an IAM entity. An entity has only a few tags, so the response is not paginated."""
    return f"{responses.tags(find(call, {}).tags)}{responses.rest('')}"


def _user(call: Call, keys: Keys) -> IdentityRecord:
    return targets.target(call, User, keys)


def _role(call: Call, keys: Keys) -> IdentityRecord:
    return targets.target(call, Role, keys)


tag_user, untag_user, list_user_tags = partial(_tag, _user), partial(_untag, _user), partial(_list, _user)
tag_role, untag_role, list_role_tags = partial(_tag, _role), partial(_untag, _role), partial(_list, _role)
tag_policy, untag_policy = partial(_tag, targets.own_policy), partial(_untag, targets.own_policy)
list_policy_tags = partial(_list, targets.policy)
tag_open_id_connect_provider = partial(_tag, targets.provider)
untag_open_id_connect_provider = partial(_untag, targets.provider)
list_open_id_connect_provider_tags = partial(_list, targets.provider)
