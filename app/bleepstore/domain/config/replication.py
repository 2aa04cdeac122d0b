"""Replication rules, which say which of a bucket's versions are copied to which destination.

Source: "Replication configuration file elements", AWS S3 user guide; specs/replication.md.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import Final

from bleepstore.domain.config import names
from bleepstore.domain.encryption import SSE_KMS, Encryption
from bleepstore.domain.errors import InvalidArgument, InvalidRequest
from bleepstore.domain.replication_state import COMPLETED, PENDING, Copy, State
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.domain.types import Bucket, Tags, Version
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, RULES_MAX_BYTES, parsed_bytes, sized_cache

DOCUMENT: Final = names.REPLICATION  # key in `Bucket.documents`; the value is written by `dump`
TARGETS_DOCUMENT: Final = names.REMOTE_TARGETS  # written by replication/targets.py
CONSUMER_KIND: Final = "replicate"
RULES_MAX: Final = 1_000
DESTINATIONS_MAX: Final = 10  # per bucket; each version's row has an entry for each
ID_MAX: Final = 255
S3_ARN: Final = "arn:aws:s3:::"
MINIO_ARN: Final = "arn:minio:replication:"
_HEADER_VALUE: Final = re.compile(r"[!-~]{1,2048}")


@dataclass(frozen=True, slots=True)
class Destination:
    """A rule's Destination element. The fields from `account` on have no effect, and are stored to be read back."""

    arn: str
    id: str = ""  # identifies the remote target or local bucket that `arn` named when the rule was stored
    storage_class: str | None = None
    kms_key_id: str | None = None
    drops_acl: bool = False  # AccessControlTranslation
    account: str | None = None
    has_metrics: bool | None = None
    metrics_minutes: int | None = None
    has_time_control: bool | None = None
    time_control_minutes: int | None = None


@dataclass(frozen=True, slots=True)
class Rule:
    """A replication rule. An option is None if the document omits its element."""

    id: str
    is_enabled: bool
    destination: Destination
    priority: int | None = None
    prefix: str | None = None
    tags: Tags = ()
    is_combined: bool = False  # the filter was written with an And element
    has_old_form: bool = False  # the rule has a Prefix instead of a Filter
    delete_markers: bool | None = None
    version_deletes: bool | None = None  # MinIO's DeleteReplication
    existing_objects: bool | None = None
    kms_objects: bool | None = None
    replica_modifications: bool | None = None

    @property
    def sends_markers(self) -> bool:
        return self.has_old_form or bool(self.delete_markers)

    @property
    def sends_kms_objects(self) -> bool:
        """AWS omits SSE-KMS objects by default. MinIO includes them, and its clients cannot write the element."""
        return self.destination.arn.startswith(MINIO_ARN) if self.kms_objects is None else self.kms_objects


@dataclass(frozen=True)
class Configuration:
    role: str
    rules: tuple[Rule, ...]

    @cached_property
    def enabled(self) -> dict[str, list[Rule]]:
        """The enabled rules by destination id, with the highest priority first."""
        found: dict[str, list[Rule]] = {}
        for rule in sorted(self.rules, key=lambda rule: -(rule.priority or 0)):
            if rule.is_enabled:
                found.setdefault(rule.destination.id, []).append(rule)
        return found

    def rule_for(
        self, destination_id: str, key: str, tags: Tags | None = (), encryption: Encryption | None = None
    ) -> Rule | None:
        """Return the rule under which a version is replicated to a destination, or None if it is not.

        If `tags` is None, the rules' tag filters are ignored.
        """
        for rule in self.enabled.get(destination_id, ()):
            if key.startswith(rule.prefix or "") and (tags is None or all(tag in tags for tag in rule.tags)):
                is_kms = encryption is not None and encryption.kind == SSE_KMS
                return None if is_kms and not rule.sends_kms_objects else rule
        return None

    def rule_of(self, destination_id: str, version: Version, state: State) -> Rule | None:
        """Return the rule for a stored version. A version that was once selected stays so if its tags change."""
        rule = self.rule_for(destination_id, version.key, version.tags, version.encryption)
        if rule is None and destination_id in state.copies:
            rule = self.rule_for(destination_id, version.key, None, version.encryption)
        return None if rule and version.is_delete_marker and not rule.sends_markers else rule

    def former_copies(self, version: Version, state: State) -> dict[str, Copy]:
        """Return a version's states at the destinations for which no enabled rule selects it any more."""
        return {name: copy for name, copy in state.copies.items() if not self.rule_of(name, version, state)}

    def copy_at(self, destination_id: str, version: Version, state: State) -> Copy | None:
        """Return a version's state at a destination. It defaults to PENDING if a former destination never got it."""
        copy = state.copies.get(destination_id)
        if copy is None and any(each.status != COMPLETED for each in self.former_copies(version, state).values()):
            return Copy(PENDING)
        return copy

    def with_copy(self, version: Version, destination_id: str, copy: Copy) -> State:
        """Return a version's state after a change at one destination, without the states that are of no more use."""
        state = State.of(version)
        state = state._replace(copies={**state.copies, destination_id: copy})
        if len(state.copies) == 1 or not (former := self.former_copies(version, state)):
            return state
        # A disabled rule may be enabled again.
        kept = {rule.destination.id for rule in self.rules if version.key.startswith(rule.prefix or "")}
        if any(name not in state.copies and self.rule_of(name, version, state) for name in self.enabled):
            kept.add(min(former, key=lambda name: former[name].status == COMPLETED))  # a successor has yet to see it
        if len(state.copies) <= DESTINATIONS_MAX:
            # If the rules return to a service that chose its own version ids, only these prevent duplicates.
            kept.update(name for name, each in former.items() if each.status == COMPLETED and each.version_id)
        return state._replace(copies={name: each for name, each in state.copies.items() if name in kept})


def rules_of(bucket: Bucket) -> Configuration:
    """Return a bucket's replication configuration, which has no rules if there is none."""
    return load(bucket.documents.get(DOCUMENT, '{"role":"","rules":[]}'))


def consumer_name(bucket: str, destination_id: str) -> str:
    """Return the name of the consumer of the change feed that serves one destination."""
    return f"{CONSUMER_KIND}:{bucket}:{destination_id}"


def is_waiting(bucket: Bucket, version: Version) -> bool:
    """Return whether a destination still lacks a version that the bucket's rules select, or may be meant to select."""
    rules, state = rules_of(bucket), State.of(version)
    is_original = state.is_original and not version.is_delete_marker
    for destination_id in rules.enabled:
        rule, copy = rules.rule_of(destination_id, version, state), rules.copy_at(destination_id, version, state)
        if rule and (copy.status != COMPLETED if copy else rule.existing_objects and is_original):
            return True
    # If its tags have changed, a successor's filter no longer matches. Sending it anyway could disclose it, so it stays.
    if is_original and state.copies and all(each.status != COMPLETED for each in state.copies.values()):
        return any(rules.rule_for(each, version.key, None, version.encryption) for each in rules.enabled)
    return False


def initial_state(document: str, key: str, tags: Tags, encryption: Encryption | None) -> str:
    """Return the replication state to store with a new version, or "" if no rule of `document` selects it."""
    rules = load(document)
    return _pending(tuple([each for each in rules.enabled if rules.rule_for(each, key, tags, encryption)]))


def initial_marker_state(document: str, key: str) -> str:
    """Return the replication state to store with a delete marker that a request adds."""
    rules = load(document)
    return _pending(
        tuple([each for each in rules.enabled if (rule := rules.rule_for(each, key)) and rule.sends_markers])
    )


@sized_cache(DOCUMENTS_MAX_BYTES, lambda ids: parsed_bytes("".join(ids)))
def _pending(destination_ids: tuple[str, ...]) -> str:
    return State(dict.fromkeys(destination_ids, Copy(PENDING))).dump()


def check(configuration: Configuration) -> None:
    """Check the constraints that AWS places on the rules. Raises: InvalidArgument, InvalidRequest."""
    rules = configuration.rules
    if len(rules) > RULES_MAX:
        raise InvalidRequest(f"A replication configuration has at most {RULES_MAX} rules.")
    if len({rule.destination.arn for rule in rules}) > DESTINATIONS_MAX:
        raise InvalidRequest(f"A bucket can be replicated to at most {DESTINATIONS_MAX} destinations.")
    if len({rule.id for rule in rules}) < len(rules):
        raise InvalidArgument("Rule Id must be unique.", ArgumentName="ID")
    for rule in rules:
        _check_rule(rule)
    if len({rule.has_old_form for rule in rules}) > 1:
        raise InvalidRequest("Either all rules have a Filter, or none of them.")
    if not rules[0].has_old_form:
        if len({rule.priority or 0 for rule in rules}) < len(rules):
            raise InvalidRequest("Found duplicate priority. Each rule needs a Priority of its own.")
        return
    if len({rule.destination.arn for rule in rules}) > 1:
        raise InvalidRequest("Rules without a Filter must all have the same destination.")
    for first, second in pairwise(sorted(rule.prefix or "" for rule in rules)):
        if second.startswith(first):
            raise InvalidRequest(f"Found overlapping prefixes '{first}' and '{second}'.")


def _check_rule(rule: Rule) -> None:
    if len(rule.id) > ID_MAX:
        raise InvalidArgument(f"A rule's ID has at most {ID_MAX} characters.", ArgumentName="ID")
    if rule.has_old_form and rule.delete_markers is not None:
        raise InvalidRequest("DeleteMarkerReplication cannot be used in a rule without a Filter.")
    if not rule.has_old_form and rule.delete_markers is None:
        raise InvalidRequest("DeleteMarkerReplication must be specified in a rule with a Filter.")
    if rule.tags and (rule.delete_markers or rule.version_deletes):
        raise InvalidRequest(
            "Deletions cannot be replicated by a rule that filters by tag. With mc, use --replicate existing-objects."
        )
    if len({name for name, _ in rule.tags}) < len(rule.tags):
        raise InvalidRequest("Duplicate Tag Keys are not allowed.")
    for text in (rule.destination.storage_class, rule.destination.kms_key_id):
        if text is not None and not _HEADER_VALUE.fullmatch(text):
            raise InvalidArgument("StorageClass and ReplicaKmsKeyID have up to 2048 visible ASCII characters.")
    if rule.destination.kms_key_id and not rule.sends_kms_objects:
        raise InvalidRequest("SseKmsEncryptedObjects must be enabled if EncryptionConfiguration is present.")


def dump(configuration: Configuration) -> str:
    return json.dumps(to_plain(configuration), separators=(",", ":"), ensure_ascii=False)


@sized_cache(RULES_MAX_BYTES)
def load(text: str) -> Configuration:
    """Parse the output of `dump`. Raises: ValueError, TypeError or KeyError for any other input."""
    found: Configuration = from_plain(Configuration, json.loads(text))
    return found
