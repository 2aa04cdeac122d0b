"""S-23: the parsers in tests/fuzz reject invalid input with their own errors, and never fail in any other way."""

from __future__ import annotations

import json

import pytest
from hypothesis import given, strategies as st

from tests.fuzz.targets import ISSUER, TARGETS

pytestmark = pytest.mark.filterwarnings("ignore:EdDSA is deprecated")

SLOW = ("sql", "records", "parquet", "job", "state", "console", "iceberg")
NAMES = [pytest.param(name, marks=[pytest.mark.full] * (name in SLOW)) for name in TARGETS]
CLAIMS = b'{"iss": "%s", "sub": "ann", "aud": "bleepstore", "exp": 9999999999' % ISSUER.encode()
POLICY = b'{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", %s}}'
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.sampled_from(["", "*", "alg", "\ud800", "\0"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["alg", "AWS"]), inner, max_size=2),
    max_leaves=3,
)


@pytest.mark.parametrize("name", NAMES)
def test_every_target_accepts_at_least_two_of_its_seeds(name: str) -> None:
    target = TARGETS[name]
    assert sum(bool(target.read(seed)) for seed in target.seeds) >= 2


@pytest.mark.parametrize("name", NAMES)
@given(data=st.data())
def test_mutated_bytes_cause_no_unexpected_exception(name: str, data: st.DataObject) -> None:
    target = TARGETS[name]
    changed = bytearray(data.draw(st.sampled_from(target.seeds)))
    for piece in data.draw(st.lists(st.sampled_from(target.words) | st.binary(max_size=4), min_size=1, max_size=3)):
        at = data.draw(st.integers(0, len(changed)))
        changed[at : at + data.draw(st.sampled_from([0, 1, len(piece)]))] = piece
    target.read(bytes(changed))


@pytest.mark.parametrize("name", ["policy", "jwt", "layout", "admin", "iceberg"])
@given(data=st.data())
def test_json_values_of_the_wrong_type_cause_no_unexpected_exception(name: str, data: st.DataObject) -> None:
    def changed(value: object) -> object:
        if not (value and isinstance(value, dict | list) and data.draw(st.integers(0, 4))):
            return data.draw(JSON)
        place = data.draw(st.sampled_from(list(value) if isinstance(value, dict) else range(len(value))))
        value[place] = changed(value[place])
        return value

    target = TARGETS[name]
    seed = data.draw(st.sampled_from([seed for seed in target.seeds if seed.startswith(b"{")]))
    lines = changed([json.loads(line) for line in seed.splitlines()])
    target.read("\n".join(map(json.dumps, lines if isinstance(lines, list) else [lines])).encode())


@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("jwt", b'["alg"]\n{}'),
        ("jwt", b'"alg"\n{}'),
        ("jwt", b'{"alg": "EdDSA", "crit": 1}\n' + CLAIMS + b"}"),
        ("jwt", b'{"alg": "EdDSA", "crit": [[]]}\n' + CLAIMS + b"}"),
        ("jwt", b'{"alg": "HS512"}\n{"iss": "prometheus", "sub": "\\ud800", "exp": 9999999999}'),
        ("policy", POLICY % b'"Condition": {"StringEquals": {"s3:prefix": NaN}}'),
        ("policy", POLICY % b'"Sid": "\\ud800"'),
        ("admin", b'{"name": "\\ud800"}'),
        ("admin", b"000000001000000"),
        ("admin", b"000000001" + b"0" * 5_000),
    ],
    ids=lambda value: repr(value)[:60],
)
def test_inputs_that_once_crashed_a_parser_are_rejected(name: str, data: bytes) -> None:
    """Each input is a regression case that fails without the check that was added for it."""
    assert not TARGETS[name].read(data)


def test_a_line_break_in_a_stored_etag_does_not_reach_a_header() -> None:
    seed = TARGETS["xl-meta"].seeds[2]
    end = seed.index(b"\xa4etag") + len(b"\xa4etag") + 2 + 96
    assert TARGETS["xl-meta"].read(seed[: end - 2] + b"\r" + seed[end - 1 :])


def test_a_claim_may_be_nested_deeply() -> None:
    """Fails with RecursionError if claims are flattened by recursion."""
    assert TARGETS["jwt"].read(b'{"alg": "EdDSA"}\n' + CLAIMS + b', "groups": ' + b"[" * 700 + b"]" * 700 + b"}")
