"""An import of our own code is deferred only where it enters a part that a process can do without.

Everywhere else, imports stand at the top, where a reader finds them and a broken one fails at the start.
"""

from __future__ import annotations

import pytest

from tests.unit.project.source import assert_none, deferred_imports, module_name, modules

# Each optional part, with its packages and modules in all layers. The longest match counts.
PARTS = {
    "access logs": "core.access_logs s3.access_logs s3.access.log_target",
    "administration": "admin",
    "appends": "metadata.sql.append s3.views.objects.append",
    "archives": "core.archives s3.views.objects.archives",
    "audit log": "bootstrap.audit_factory observe.audit observe.audit_file",
    "backups": "backup metadata.engines.postgres_backup metadata.sqlite.long_reads metadata.sqlite.rqlite_format"
    " metadata.sqlite.safety_copy metadata.sqlite.snapshot",
    "backups in S3": "backup.repositories.s3",
    "batch jobs": "jobs.batch s3.batch",
    "child processes": "util.child_python",
    "clouds": "storage.aws storage.azure storage.directory storage.gcp storage.remote",
    "clusters": "cluster config.checks.cluster managed_rqlite minio.distributed server.supervised"
    " storage.erasure.disks.remote",
    "console": "console",
    "CORS and websites": "s3.web",
    "database servers": "metadata.engines metadata.rqlite",
    "default buckets": "core.buckets.defaults s3.xml.lifecycle",
    "denials": "auth.authz.reasons s3.access.messages",
    "disks": "healing storage.erasure",
    "encryption": "core.encryption keys server.key_check",
    "events": "bootstrap.event_queue config.values.queue_target config.values.targets core.feed.descriptions events"
    " s3.views.buckets.listening",
    "Flask": "observe.endpoints s3.flask_app s3.parsing.form s3.relay",
    "forks and rewinds": "domain.special_buckets.fork_rules history",
    "gRPC": "grpc_api server.grpc_process",
    "Iceberg": "iceberg",
    "identities": "core.identities domain.identities iam observe.identity_log s3.access.long_requests",
    "lifecycle rules": "core.lifecycle.bucket_work",
    "MinIO's set-ups": "auth.minio_messages cli.server config.minio.restrictions config.minio.targets minio.bitnami"
    " minio.certs_dir minio.discovery minio.record minio.take_over.start",
    "MinIO's volume": "migration.minio.volume minio.take_over",
    "origins": "config.checks.origins core.buckets.origin_rules domain.special_buckets.origin_rules origins",
    "Parquet": "jobs.reports.parquet",
    "policies": "auth.authz.admin_actions core.buckets.policy domain.policy s3.access.policy_context"
    " s3.minio_bucket_policy",
    "renames": "metadata.sql.rename",
    "replication": "domain.config.replication metadata.sql.replicas replication s3.replication",
    "reports": "jobs.reports s3.reports",
    "S3 Control": "s3.routing.control",
    "scrapes": "observe.metrics.collector observe.metrics.redaction",
    "scrubs": "core.maintenance.scrubber",
    "Select": "s3.select_events s3.xml.select select",
    "several backends": "storage.multi",
    "state files": "admin.state_file bootstrap.state_file",
    "test server": "testing.server",
    "tiering": "metadata.sqlite.commit_log server.shipper_process tiering",
    "tiered clusters": "cluster.status.cold_tier tiering.raft",
    "TLS": "server.certificate server.http.tls_connection util.pem",
    "the welcome of --dev": "server.welcome",
    "traces": "observe.traces",
    "trash": "core.trash domain.special_buckets.trash_rules domain.trash",
    "watching": "watching.answering watching.asking watching.records",
    "YAML": "config.sources.yaml_file",
    # What a short command, or a cluster's supervisor, does without.
    "help": "cli.help",
    "dropping root": "cli.privileges",
    "the store": "bootstrap.command_store bootstrap.failures",
    "the server": "server.run",
    "the master": "bootstrap.app_factory bootstrap.extensions server.preload server.settings",
    "the worker": "runtime.greenlet_pool s3.wsgi_app server.single_process server.worker",
}
PART_OF = {f"bleepstore.{prefix}": part for part, prefixes in PARTS.items() for prefix in prefixes.split()}
# Besides each feature.py, these stand in a part's package, but are loaded without it.
ENTRANCES = {
    "bleepstore.admin.state_file.views",
    "bleepstore.cluster.status.reader",
    "bleepstore.core.encryption.data_keys",
}


def part_of(name: str) -> str | None:
    while name and name not in PART_OF:
        name = name.rpartition(".")[0]
    return PART_OF.get(name)


def is_at_border(user: str, used: str) -> bool:
    is_entrance = user.endswith(".feature") or user in ENTRANCES
    return part_of(used) is not None and (is_entrance or part_of(user) != part_of(used))


@pytest.mark.ci
def test_imports_are_deferred_only_at_borders() -> None:
    deferred = [(module_name(path), name) for path in modules() for name in deferred_imports(path)]
    assert ("bleepstore.s3.pipeline", "bleepstore.s3.access_logs") in deferred  # a LazyModule
    assert ("bleepstore.cli.invocation", "bleepstore.server.run.serve") in deferred  # in a function
    assert_none(each for each in deferred if each[1].startswith("bleepstore.") and not is_at_border(*each))


def test_the_rule_rejects_ordinary_modules_and_the_inside_of_a_part() -> None:
    assert not is_at_border("bleepstore.s3.pipeline", "bleepstore.core.lookup")
    assert not is_at_border("bleepstore.replication.sender", "bleepstore.replication.status")
    assert is_at_border("bleepstore.replication.feature", "bleepstore.replication.status")


def test_the_parts_name_only_what_exists() -> None:
    assert_none({*PART_OF, *ENTRANCES} - {module_name(path) for path in modules()})
