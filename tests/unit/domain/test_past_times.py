"""The times that people give to a rewind or a fork."""

import time

import pytest

from bleepstore.domain.past_times import in_local_zone, moment_ms, parse, parse_local

NOW_MS = 1_772_375_400_000  # 2026-03-01T14:30:00Z


@pytest.fixture
def in_berlin():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


def test_times_and_ages_are_exact_to_the_millisecond():
    ages_ms = {
        "2026-03-01T14:30:00Z": 0,
        " 2026-03-01 14:30:00 UTC\n": 0,
        "[2026-03-01 14:30:00 UTC]": 0,
        "[2026-03-01 17:30:00 +03]": 0,
        "2026-03-01 15:30 +0100": 0,
        "2026-03-01T09:00-05:30": 0,
        "20260301t143000z": 0,
        "2026-03-01T14:29:59.999999999Z": 1,
        "0s": 0,
        "1w1d1h1m1s": 694_861_000,
        "999999999w": NOW_MS,
    }
    assert {text: NOW_MS - moment_ms(text, NOW_MS) for text in ages_ms} == ages_ms


def test_what_could_be_misread_is_rejected():
    ages = ("", "2", "-2h", "1.5h", "1M", "1y", "9" * 5_000 + "s", "1772375400", "20260301", "14:30")
    for text in (*ages, "2026-03-01 14.30", "2026-03-01+01:00", "2026-02-30", "1969-12-31", "2026-03-01 14:30 CET"):
        with pytest.raises(ValueError, match="expected a time such as"):
            parse(text)
    with pytest.raises(ValueError, match="has no time zone"):
        moment_ms("2026-03-01T14:30", NOW_MS)


def test_a_local_time_gets_the_offset_of_its_own_day(in_berlin):
    assert in_local_zone(parse("2026-01-01")).isoformat() == "2026-01-01T00:00:00+01:00"
    assert in_local_zone(parse("2026-03-29 03:00")).isoformat() == "2026-03-29T03:00:00+02:00"


def test_a_local_time_that_the_clocks_skipped_or_repeated_is_rejected(in_berlin):
    with pytest.raises(ValueError, match=r"did not occur.*T01:30:00\+01:00 or .*T03:30:00\+02:00"):
        in_local_zone(parse("2026-03-29 02:30"))
    with pytest.raises(ValueError, match=r"occurred twice.*T02:30:00\+02:00 or .*T02:30:00\+01:00"):
        in_local_zone(parse("2026-10-25 02:30"))


def test_only_utc_and_the_local_zone_may_be_named(in_berlin):
    meanings = {
        "[2026-01-01 12:00:00 CET]": "2026-01-01T12:00:00+01:00",
        "2026-07-01 12:00 cest": "2026-07-01T12:00:00+02:00",
        "2026-07-01 12:00:00 CET": "2026-07-01T12:00:00+01:00",
        "2026-10-25 02:30:00 CEST": "2026-10-25T02:30:00+02:00",
        "2026-10-25 02:30:00 CET": "2026-10-25T02:30:00+01:00",
        "[2026-07-01 12:00:00 UTC]": "2026-07-01T12:00:00+00:00",
    }
    assert {text: parse_local(text).isoformat() for text in meanings} == meanings
    with pytest.raises(ValueError, match="EST is not this machine's time zone: use UTC, CET, CEST or an offset"):
        parse_local("[2026-01-01 12:00:00 EST]")
    with pytest.raises(ValueError, match="expected a time such as"):
        parse_local("2026-01-01 12:00+03:00 CET")
