"""Random policies and requests, drawn from a small vocabulary so that they often match each other."""

from __future__ import annotations

from random import Random
from typing import Any

from bleepstore.domain.principals import ANONYMOUS, Principal
from tests.unit.domain.policy.reference import COMPARED

BUCKET = "bbb"
ALICE = Principal("a" * 64, "alice", "key-of-alice")
BOB = Principal("b" * 64, "bob", "key-of-bob")
CALLERS = [ANONYMOUS, ALICE, BOB]
ACTIONS = ["s3:GetObject", "s3:DeleteObject", "s3:DeleteObjectVersion", "s3:PutObject"]

PRINCIPALS = ["*", "*", "*", {"AWS": "*"}, {"AWS": [ALICE.id]}, {"AWS": "arn:aws:iam:::user/bob"}]
NAMED_ACTIONS = ["s3:*", "*", "S3:getobject", "s3:Delete*", "s3:*Object", "s3:?etObject", "s3:ListBucket"]
VARIABLES = ["${aws:username}", "${s3:prefix, 'a*'}", "${*}", "${?}", "${$}", "${aws:Referer}", "${", "$"]
WORDS = ["a", "A", "ab", "a*b", "alice", "true", ""]
NETWORKS = [
    "10.0.0.0/8", "10.1.2.3", "10.1.2.3/30", "0.0.0.0/0", "::1", "::/0", "2001:db8::/32", "10.0.0.0/255.0.0.0",
    "10.0.0.0/0.0.255.255", "10.1.2.4/031",
]  # fmt: skip
ADDRESSES = ["10.1.2.3", "10.1.2.4", "11.0.0.1", "::1", "::ffff:10.1.2.3", "2001:db8::5", "no address"]
NUMBERS = ["1", "2", "10", "1e1", "0.5", "-1"]
DATES = ["2020-01-01T00:00:00Z", "2030-01-01", "1000", "2025-06-01T12:00:00+02:00"]

STRINGS = [
    "StringEquals", "StringNotEquals", "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", "StringLike",
    "StringNotLike", "ArnLike", "ArnNotEquals", "BinaryEquals",
]  # fmt: skip
COMPARISONS = [*COMPARED, "NotEquals"]
# (operators, keys, values in the policy, values in a request)
CONDITIONS: list[tuple[list[str], list[str], list[Any], list[str]]] = [
    (STRINGS, ["aws:Referer", "s3:RequestObjectTagKeys", "s3:prefix"], WORDS, WORDS),
    (["IpAddress", "NotIpAddress"], ["aws:SourceIp"], NETWORKS, ADDRESSES),
    ([f"Numeric{name}" for name in COMPARISONS], ["s3:max-keys"], [*NUMBERS, 10, "${s3:prefix}"], [*NUMBERS, "many"]),
    ([f"Date{name}" for name in COMPARISONS], ["aws:CurrentTime"], DATES, DATES),
    (["Bool", "Null"], ["aws:SecureTransport"], [True, False, "TRUE"], ["true", "false"]),
]


def document(random: Random) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": [_statement(random) for _ in range(random.choice([1, 1, 2, 4]))]}


def values(random: Random) -> dict[str, tuple[str, ...]]:
    """Return random condition values for a request, keyed by the lower-case condition key."""
    known = {"aws:username": random.choice([("alice",), ("*",), ("a", "b")])}
    for _, keys, _, given in CONDITIONS:
        known |= {key.lower(): tuple(random.choices(given, k=1 + ("Keys" in key))) for key in keys}
    return {key: value for key, value in known.items() if random.random() < 0.8}


def key(random: Random) -> str:
    return "".join(random.choices("ab*?/$", k=random.randrange(5)))


def _statement(random: Random) -> dict[str, Any]:
    def either(name: str) -> str:
        return f"Not{name}" if random.random() < 0.15 else name

    effect = random.choice(["Allow", "Deny"])
    return {
        "Effect": effect,
        "Principal" if effect == "Allow" else either("Principal"): random.choice(PRINCIPALS),
        either("Action"): random.choices(NAMED_ACTIONS, k=random.choice([1, 2])),
        either("Resource"): [f"arn:aws:s3:::{_resource(random)}" for _ in range(random.choice([1, 1, 3]))],
        "Condition": _condition(random) if random.random() < 0.6 else {},
    }


def _resource(random: Random) -> str:
    return random.choice([f"{BUCKET}/*", f"{BUCKET}*", f"{BUCKET}/{_pattern(random)}", f"{BUCKET}/{_pattern(random)}"])


def _pattern(random: Random) -> str:
    parts = ["".join(random.choices("ab**?/", k=random.randrange(4))) for _ in range(2)]
    return random.choice([*VARIABLES, "", "", "", ""]).join(parts)


def _condition(random: Random) -> dict[str, dict[str, list[Any]]]:
    operators, keys, wanted, _ = random.choice(CONDITIONS)
    operator, name = random.choice(operators), random.choice(keys)
    if operator != "Null":
        operator = random.choice(["", "", "", "ForAllValues:", "ForAnyValue:"]) + operator
        operator += random.choice(["", "", "IfExists"])
    listed = random.choices(wanted, k=random.choice([1, 2, 3]))
    return {operator: {name: [*listed, _pattern(random)] if wanted is WORDS else listed}}
