"""The syntax for default buckets in the configuration."""

from __future__ import annotations

import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.buckets import DefaultBucket
from tests.unit.config.default_buckets import buckets, refuse_far_too_many


def test_default_buckets_are_parsed_with_their_options() -> None:
    assert buckets("photos, logs:versioned,raw:none,site:download:versioned,") == (
        DefaultBucket("photos"),
        DefaultBucket("logs", True),
        DefaultBucket("raw"),
        DefaultBucket("site", True, "download"),
    )
    assert buckets("") == ()


def test_minios_default_buckets_variable_applies_unless_ours_is_set() -> None:
    environ = {"MINIO_DEFAULT_BUCKETS": "a-bucket:none"}
    assert load_config({}, environ).server.default_buckets == (DefaultBucket("a-bucket"),)
    environ["BLEEPSTORE_SERVER_DEFAULT_BUCKETS"] = "ours"
    assert load_config({}, environ).server.default_buckets == (DefaultBucket("ours"),)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("UPPER", "names that S3 allows"),
        ("ab", "names that S3 allows"),
        ("good,good", "good is given twice"),
        ("good:public:download", "cannot be combined"),
        ("good:none:public", "cannot be combined"),
        ("good:closed", "expected versioned, locked, none, public"),
    ],
)
def test_invalid_default_buckets_are_rejected_with_the_reason(text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        buckets(text)


@pytest.mark.ci
def test_too_many_default_buckets_are_rejected() -> None:
    refuse_far_too_many()
