"""The sorting of an origin's listing."""

import random
from contextlib import closing

from bleepstore.origins import listing
from bleepstore.origins.sources.entry import Entry


def test_runs_merge_into_the_order_of_utf8_without_repeats(tmp_path, monkeypatch):
    monkeypatch.setattr(listing, "RUN_ROWS", 70)
    monkeypatch.setattr(listing, "MERGED_ROWS", 1)
    dice = random.Random(1)
    keys = ["".join(dice.choices("\0./01\uff5e\U0001f600", k=dice.randint(1, 4))) for _ in range(700)]
    with closing(listing.SortedListing(str(tmp_path))) as found:
        for start in range(0, len(keys), 100):
            found.add([Entry(key) for key in keys[start : start + 100]])

        assert list(found) == list(found) == [Entry(key) for key in sorted(set(keys), key=str.encode)]
        assert not list(tmp_path.iterdir())
