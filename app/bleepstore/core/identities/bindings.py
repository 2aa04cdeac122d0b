"""Binds the users and roles in bucket policies and trust policies to their unique ids (decision 0098).

A policy that an earlier release has stored has no ids, and matches by name until `review` has bound it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Final, NamedTuple

from bleepstore.auth.authz.resource import POLICY_DOCUMENT, POLICY_IDS_DOCUMENT
from bleepstore.core import iterate
from bleepstore.core.buckets.version_grants import COUNTERPARTS
from bleepstore.core.identities.records import Records
from bleepstore.domain.errors import ConditionalRequestConflict, NoSuchBucket, S3Error
from bleepstore.domain.identities import Role, TrustBinding, User
from bleepstore.domain.names import ACCOUNT_ID, account_id_of, new_op_id
from bleepstore.domain.policy import bindings, identity as identity_policies, parser
from bleepstore.domain.policy.accounts import AccountConditions
from bleepstore.domain.policy.bindings import ACCOUNT, RENAMED, ROLE, Ids
from bleepstore.domain.policy.conditions import Malformed
from bleepstore.domain.policy.model import Policy
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.runtime import paced

BUCKETS_PAGE: Final = 10_000  # a key-value engine reads all buckets for each page


class Bound(NamedTuple):
    """A stored policy, compiled without its ids. `ids` is None if it has not been bound."""

    policy: Policy
    ids: Ids | None


def of_bucket(bucket: Bucket) -> Bound | None:
    text = bucket.documents.get(POLICY_DOCUMENT)
    if text is None:
        return None
    return Bound(parser.load(text), bindings.ids_of(text, bucket.documents.get(POLICY_IDS_DOCUMENT)))


def of_role(records: Records, role: Role) -> Bound:
    stored = records.find(TrustBinding, role.id)
    return Bound(identity_policies.load_trust(role.trust), bindings.ids_of(role.trust, stored.ids if stored else None))


def present_ids(id_of: Callable[[str], str | None], names: Iterable[str]) -> Ids:
    """Return the ids of those who have these names now."""
    return {name: found for name in paced(sorted(names)) if (found := id_of(name))}


def with_renamed(records: Records, old: Bound | None, ids: Ids) -> Ids:
    """Add to a policy's new ids the users whom the `old` one denied under a name that somebody else has now."""
    if old is None or old.ids is None:
        return ids
    denials = (each for each in old.policy.statements if each.denies and not each.others)
    found = {name: each for name, each in ids.items() if not name.startswith(RENAMED)}
    for name in found.keys() & {name for each in denials for name in each.principals.names}:
        former = {old.ids.get(name), *old.ids.get(RENAMED + name, "").split()} - {found[name]}
        if kept := [each for each in former if each and any(it.id == each for it in records.all(User, "", each))]:
            found[RENAMED + name] = " ".join(sorted(kept))
    return found


def renewed(records: Records, bound: Bound | None) -> Ids | None:
    """Return the ids that binding a policy again would give, or None if it would change nothing.

    A name that nobody has keeps its id, so that a Deny stays with a renamed user.
    """
    if bound is None or not bound.policy.names:
        return None
    ids = with_renamed(records, bound, {**(bound.ids or {}), **present_ids(records.id_of, bound.policy.names)})
    return None if ids == bound.ids else ids


def store_bucket_policy(metadata: MetadataStore, name: str, text: str | None, ids: Ids | None) -> None:
    """Replace or delete a bucket's policy, so that it is never in force without its `ids`. Raises: NoSuchBucket."""
    if text is None or ids is None:
        metadata.put_document(name, POLICY_DOCUMENT, text, new_op_id())
    else:
        for _ in attempts_at("the bucket's policy"):
            with suppress(ConditionalRequestConflict):
                bucket = metadata.bucket(name)
                if bindings.ids_of(text, bucket.documents.get(POLICY_IDS_DOCUMENT)) != ids:
                    add_ids(metadata, bucket, text, ids)
                    bucket = metadata.bucket(name)
                if bindings.ids_of(text, bucket.documents.get(POLICY_IDS_DOCUMENT)) == ids:
                    metadata.put_document(name, POLICY_DOCUMENT, text, new_op_id(), bucket.generation)
                    break
    with suppress(S3Error):  # the policy is stored, and the ids of other texts only take space
        bucket = metadata.bucket(name)
        stored, text = bucket.documents.get(POLICY_IDS_DOCUMENT), bucket.documents.get(POLICY_DOCUMENT, "")
        if (needed := bindings.binding(text, bindings.ids_of(text, stored))) != stored:
            metadata.put_document(name, POLICY_IDS_DOCUMENT, needed, new_op_id(), bucket.generation)


def add_ids(metadata: MetadataStore, bucket: Bucket, text: str, ids: Ids) -> None:
    """Store the ids of a policy. Raises: NoSuchBucket, ConditionalRequestConflict if the bucket has changed."""
    stored, in_force = bucket.documents.get(POLICY_IDS_DOCUMENT), bucket.documents.get(POLICY_DOCUMENT, "")
    document = bindings.adding(stored, text, ids, in_force=in_force)
    metadata.put_document(bucket.name, POLICY_IDS_DOCUMENT, document, new_op_id(), bucket.generation)


def bind_old_policies(records: Records) -> None:
    """Make sure that the policies of earlier releases have been bound. Call this before a name changes hands."""
    if not properties.POLICIES_BOUND.read(records.metadata):
        for _ in review(records):
            pass
        with suppress(S3Error):  # a full disk must not prevent the removal of a user
            properties.POLICIES_BOUND.offer(records.metadata, "yes")


def review(records: Records, *, binds: bool = True) -> Iterator[tuple[str, str]]:
    """Bind the policies that have no ids. Yield "bucket/NAME" or "role/NAME" and a reason for each affected policy.

    A policy is affected if it matches other callers than its text suggests, or than it did in earlier releases.
    """
    id_of = cache(records.id_of)
    tenants = [account_id_of(each.principal.id) for each in records.fixed.values()]
    for subject, attempt in _policies(records):
        bound = None
        with suppress(NoSuchBucket, Malformed):  # a policy that cannot be read admits nobody
            for _ in attempts_at(f"the policy of {subject}"):
                with suppress(ConditionalRequestConflict):
                    bound = attempt(binds)
                    break
        if bound is not None and (reasons := sorted(set(_reasons(bound, id_of, tenants)))):
            yield subject, "; ".join(reasons)


def _policies(records: Records) -> Iterator[tuple[str, Callable[[bool], Bound | None]]]:
    buckets = paced(iterate.names(partial(records.metadata.configured, POLICY_DOCUMENT), BUCKETS_PAGE))
    yield from ((f"bucket/{name}", partial(_bind_bucket, records, name)) for name in buckets)
    yield from ((f"{ROLE}{role.name}", partial(_bind_role, records, role.name)) for role in records.all(Role))


def _bind_bucket(records: Records, name: str, binds: bool) -> Bound | None:
    bucket = records.metadata.bucket(name)
    bound = of_bucket(bucket)
    if binds and bound is not None and bound.ids is None and (ids := renewed(records, bound)) is not None:
        add_ids(records.metadata, bucket, bucket.documents[POLICY_DOCUMENT], ids)
        return bound._replace(ids=ids)
    return bound


def _bind_role(records: Records, name: str, binds: bool) -> Bound | None:
    metadata = records.metadata
    if (text := metadata.identity(Role.kind, name)) is None:
        return None
    role = Role.load(text)
    stored, bound = metadata.identity(TrustBinding.kind, role.id), of_role(records, role)
    if binds and bound.ids is None and (ids := renewed(records, bound)) is not None:
        new = TrustBinding(name=role.id, ids=bindings.binding(role.trust, ids)).dump()
        edits = [IdentityEdit(Role.kind, name, text, text), IdentityEdit(TrustBinding.kind, role.id, stored, new)]
        if not metadata.change_identities(edits):
            raise ConditionalRequestConflict
        return bound._replace(ids=ids)
    return bound


def _reasons(bound: Bound, id_of: Callable[[str], str | None], tenants: list[str]) -> Iterator[str]:
    for name in paced(bound.policy.names):
        present = id_of(name)
        if present is not None and (bound.ids is None or bound.ids.get(name) == present):
            continue
        who = f"the role {name.removeprefix(ROLE)}" if name.startswith(ROLE) else f"the user {name}"
        if name.startswith(ACCOUNT):
            yield (
                f"it names the account {name.split('/')[1]}, but this store is {ACCOUNT_ID}, so that principal matches "
                "nobody in an Allow or in NotPrincipal, and still matches in a Deny"
            )
        elif present is None:
            yield f"it names {who}, who does not exist"
        else:
            yield f"the name of {who} has changed hands, so an Allow or NotPrincipal needs the policy to be stored again"
    for action, for_versions in COUNTERPARTS.items():
        if _public_resources(bound.policy, for_versions) - _public_resources(bound.policy, action):
            yield f"it gives everybody {for_versions} where it does not give {action}"
    clauses = (each for statement in bound.policy.statements for each in statement.conditions if tenants)
    for each in (each for each in clauses if isinstance(each, AccountConditions)):
        if each.selects_callers_by_account and not any(map(each.mentions, tenants)):
            yield f"a condition tests the caller's account, and the users of auth.users are not in {ACCOUNT_ID}"


def _public_resources(policy: Policy, action: str) -> set[str]:
    return {text for each in policy.naming(action.lower()) if each.is_public for text in each.resources.texts}
