"""Compares rewinds and forks of random histories with the model. tests/system/mutants also runs this check."""

from bleepstore.history import batches
from bleepstore.history.jobs import Kind
from tests.api.history.model import Model
from tests.api.history.workbench import outcomes


def check_histories(bench, seed, keys_count):
    model = Model(bench, seed, keys_count)
    at_ms = model.write_history(deepest=2 * batches.PAGE_ROWS + 1)
    present = model.objects()
    assert bench.objects() == present

    for fields in ({"at_ms": at_ms}, {"prefix": "a/"}, {"at_ms": at_ms, "prefix": "b/", "trusts_replicas": True}):
        job, expected = rehearsed(bench, Kind.FORK, fields), model.objects(**fields)
        assert bench.objects(job.order.target) == expected, "wrong objects"
        assert job.progress.of("copied") == len(expected)
        assert job.progress.of("size_bytes") == sum(len(each.body) for each in expected.values())

    def rewind(**fields):
        job = rehearsed(bench, Kind.REWIND, fields)
        assert outcomes(job) == model.rewind(job.began_ms, **fields), "wrong counts"
        assert bench.objects() == model.objects(), "wrong objects"
        assert outcomes(bench.run(Kind.REWIND, **fields)).keys() <= {"unchanged", "kept"}
        assert bench.depths() == model.depths(), "wrong versions"
        return job

    first = rewind(at_ms=at_ms, prefix="a/")
    assert len(outcomes(rewind(at_ms=at_ms, deletes=True))) == 5, "the histories lack an outcome"
    for key in model.keys[::5]:  # now some copies differ from their sources in nothing else
        model.random.choice((model.tag, model.annotate))(key)
    rewind(at_ms=at_ms, prefix="b/", deletes=True, trusts_replicas=True)
    rewind(at_ms=first.began_ms, deletes=True)
    assert {key: each.body for key, each in model.objects().items()} == {
        key: each.body for key, each in present.items()
    }


def rehearsed(bench, kind, fields):
    dry, job = bench.run(kind, is_dry_run=True, **fields), bench.run(kind, **fields)
    assert (dry.progress, dry.progress.of("keys")) == (job.progress, job.total)
    return job
