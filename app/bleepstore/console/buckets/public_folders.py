"""Regroups the public statements of a bucket policy by folder, and takes one folder out of them.

A folder can have several statements, and a statement several folders: MinIO's client merges them. A folder is identified
by its pattern of keys, such as "photos/*". Rights on the bucket itself belong to "*", unless s3:prefix limits them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console.access.anonymous import LISTINGS, LOCATION, head_of
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.conditions import as_list
from bleepstore.domain.policy.patterns import Pattern, no_values
from bleepstore.runtime import paced

WHOLE_BUCKET: Final = "*"

Json = dict[str, Any]


class Grant(NamedTuple):
    name: str  # as the statement has it, possibly with wildcards
    actions: frozenset[str]  # that it stands for in this folder
    is_conditional: bool


class Folder(NamedTuple):
    pattern: str
    grants: list[Grant]

    @property
    def prefix(self) -> str:
        return head_of(Pattern(self.pattern, with_variables=True))


def folders_in(statements: Iterable[Json]) -> list[Folder]:
    found: dict[str, list[Grant]] = {}
    for statement in statements:
        limit = _prefix_limit(statement)
        conditions = sum(map(len, statement.get("Condition", {}).values())) - (limit is not None)
        is_conditional = conditions > 0 or "NotResource" in statement
        named, places = dict(_named_actions(statement)), _places(statement)
        for possible in dict.fromkeys(each for _, each in places):  # up to three kinds, whose folders share the grants
            grants = [Grant(name, (actions & possible) - {LOCATION}, is_conditional) for name, actions in named.items()]
            for pattern in paced(pattern for pattern, each in places if each == possible):
                found.setdefault(pattern, []).extend(each for each in grants if each.actions)
    return [Folder(pattern, grants) for pattern, grants in sorted(found.items()) if grants]


def without(statement: Json, pattern: str, *, only_listing: bool = False) -> Json | None:
    """Return a statement without its rights in one folder, or None if nothing is left of it."""
    named = dict(_named_actions(statement))
    if only_listing and all(actions.isdisjoint(LISTINGS) for actions in named.values()):
        return statement
    if limit := _prefix_limit(statement):
        operator, key = limit
        conditions = statement["Condition"]
        prefixes = as_list(conditions[operator][key])
        kept = [each for each in prefixes if _listed_by(each) != pattern]
        if kept == prefixes:
            return statement
        return (
            {**statement, "Condition": {**conditions, operator: {**conditions[operator], key: kept}}} if kept else None
        )
    resources, kept = _resources(statement), []
    for resource in resources:
        place, possible = _place_of(resource)
        if place != pattern:
            kept.append(resource)
        elif only_listing and possible >= ON_OBJECTS and "NotResource" not in statement:
            kept.append(f"{resource}/*" if possible >= ON_BUCKETS else resource)
        elif only_listing and "NotResource" in statement:
            return statement
    if kept == resources:
        return statement
    # S3 rejects an action that applies to none of the resources.
    possible = frozenset[str]().union(*(_place_of(each)[1] for each in kept))
    names = [name for name, actions in named.items() if actions & possible]
    if not names:
        return None
    return {**statement, "Resource": kept, **({"Action": names} if "Action" in statement else {})}


def _places(statement: Json) -> list[tuple[str, frozenset[str]]]:
    """Return each pattern that a statement is about, with the actions that can apply to it."""
    if limit := _prefix_limit(statement):
        return [(_listed_by(each), ON_BUCKETS) for each in as_list(statement["Condition"][limit[0]][limit[1]])]
    return [_place_of(each) for each in _resources(statement)]


def _place_of(resource: str) -> tuple[str, frozenset[str]]:
    name, slash, pattern = resource.removeprefix(S3_ARN).partition("/")
    if slash:
        return pattern, ON_OBJECTS
    return WHOLE_BUCKET, ON_BUCKETS | ON_OBJECTS if name.endswith("*") else ON_BUCKETS


def _listed_by(prefix: object) -> str:
    """Return the pattern of the keys that a listing with this value of s3:prefix shows."""
    return f"{str(prefix).removesuffix('*')}*"


def _prefix_limit(statement: Json) -> tuple[str, str] | None:
    """Return the operator and the key of the condition that limits a statement to listings of certain prefixes."""
    conditions = statement.get("Condition", {})
    found = ((each, key) for each in ("StringLike", "StringEquals") for key in conditions.get(each, ()))
    return next((each for each in found if each[1].lower() == "s3:prefix"), None)


def _named_actions(statement: Json) -> Iterator[tuple[str, frozenset[str]]]:
    if "NotAction" in statement:
        names = as_list(statement["NotAction"])
        yield f"All but {', '.join(names)}", (ON_BUCKETS | ON_OBJECTS).difference(*map(_matching, paced(names)))
    else:
        yield from ((name, _matching(name)) for name in paced(as_list(statement["Action"])))


def _matching(name: str) -> frozenset[str]:
    glob = Pattern(name.lower()).glob(no_values)
    return frozenset(each for each in ON_BUCKETS | ON_OBJECTS if glob and glob.matches(each.lower()))


def _resources(statement: Json) -> list[str]:
    return as_list(statement.get("Resource", "*"))
