"""Random histories in which versions are destroyed in every way. What clients saw at each step is the model."""

import random
from collections import Counter

from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from tests.api.history.workbench import INLINE_MAX_BYTES

KEYS = ("a", "a/b", "b", "c", "d", "é", "\U0001f5d1")


def check_history(bench, seed, steps=60):
    choices = random.Random(seed)
    bench.create(is_versioned=False)
    seen = []
    for number in range(steps):
        before = _versions(bench, bench.rows())
        _act(bench, choices, b"%d " % number * choices.choice((1, INLINE_MAX_BYTES)))
        after = _versions(bench, bench.rows())
        new = [each for each in bench.listed() if each.removed_ms == bench.now_ms]
        kept = Counter(
            (each.row.key, each.entry.version_id, each.entry.modified_ms, _body(bench, each)) for each in new
        )
        assert kept == before - after, "the trash does not have exactly the lost versions"
        assert len(bench.kept()) == len(bench.listed()), "a spare entry"
        seen.append((bench.now_ms, bench.objects()))
        bench.tick()
    for at_ms, objects in choices.sample(seen, 4):
        assert bench.objects(bench.run(Kind.FORK, at_ms=at_ms).order.target) == objects, "wrong fork"
    for at_ms, objects in choices.sample(seen, 4):
        bench.run(Kind.REWIND, at_ms=at_ms, deletes=True)
        assert bench.objects() == objects, "wrong rewind"
    bench.put("last", b"last")
    objects, since_ms = bench.objects(), bench.tick()
    rows = bench.rows()
    choices.shuffle(rows)
    bench.delete_all([(row.key, row.version_id) for row in rows[::2]])
    bench.destroy()
    bench.restore(since_ms)
    back = bench.objects()
    assert {key: back.get(key) for key in objects} == objects, "wrong restore"
    assert back.keys() == objects.keys(), "a deleted key has returned"


def _act(bench, choices, body):
    key, other = choices.sample(KEYS, 2)
    rows, state = bench.rows(), bench.metadata.bucket(bench.bucket).versioning
    match choices.choice(("put", "put", "put", "upload", "delete", "version", "batch", "rename", "versioning")):
        case "put":
            bench.put(key, body)
            if choices.random() < 0.2:
                bench.annotate(key, "note", body)
        case "upload":
            bench.upload(key, body)
        case "delete":
            bench.delete(key)
        case "version" if rows:
            row = choices.choice(rows)
            bench.delete(row.key, row.version_id)
        case "batch" if rows:
            named = [(row.key, row.version_id) for row in choices.choices(rows, k=3)]
            bench.delete_all([*named, *((each, None) for each in (key, other) if each not in dict(named))])
        case "rename" if key in bench.objects():
            bench.rename(key, other)
        case "versioning" if choices.random() < 0.4:
            bench.set_versioning(Versioning.SUSPENDED if state is Versioning.ENABLED else Versioning.ENABLED)


def _versions(bench, rows):
    return Counter(
        (row.key, row.version_id, row.modified_ms, None if row.is_delete_marker else bench.body(row)) for row in rows
    )


def _body(bench, kept):
    return None if kept.entry.is_delete_marker else bench.body(kept.row)
