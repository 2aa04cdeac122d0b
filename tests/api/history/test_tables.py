"""A frozen fork cannot freeze Iceberg's tables, because their metadata names the source's files."""

from bleepstore.core.lookup import find_bucket
from bleepstore.history.jobs import Kind
from bleepstore.iceberg.names import Name, key_of


def test_a_frozen_fork_names_its_tables_until_they_are_accepted(bench):
    bench.create()
    for key in (key_of(("sales",)), "sales/file"):
        bench.put(key, b"x")
    without_tables = bench.tick()
    for name in ("a+b", *"cdefg"):
        bench.put(Name(("sales",), name).key, b"x")
    job = bench.finish(bench.submit(Kind.FORK, is_read_only=True))
    assert "sales.a+b, sales.c, sales.d, sales.e, sales.f and 1 more would not be frozen" in job.error
    assert find_bucket(bench.metadata, job.order.target) is None
    for fields in ({"at_ms": without_tables}, {"prefix": "sales/"}):
        bench.run(Kind.FORK, is_read_only=True, **fields)
    job = bench.run(Kind.FORK, is_read_only=True, accepts_tables=True)
    assert bench.objects(job.order.target) == bench.objects()
