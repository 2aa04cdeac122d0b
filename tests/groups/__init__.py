"""The named groups of tests. `python -m tests.groups` runs them, and tests/README.md describes them."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from tests import ROOT
from tests.api.s3 import endpoint, on_cluster, on_gateway
from tests.support import engines, storages
from tests.support.components import PYTHON_ONLY
from tests.support.servers import EMBEDDED_ENGINES

ENDPOINT = (endpoint.URL, endpoint.ACCESS_KEY, endpoint.SECRET_KEY, endpoint.REGION)
USUAL = "not nightly and not image"
EACH_STORE = "each_backend or each_engine"


@dataclass(frozen=True)
class Group:
    paths: str  # relative to tests/, separated by spaces
    marks: str = USUAL
    environ: Mapping[str, str] = field(default_factory=dict)
    arguments: Sequence[str] = ()
    is_serial: bool = False
    jobs_per_cpu: int = 2  # slow tests spend much of their time waiting
    has_random_examples: bool = False
    has_random_hashes: bool = False
    needs_containers: bool = False
    needs_kubernetes: bool = False


def on(choice: str) -> Group:
    """Return the S3 tests that depend on a backend (`aws`), an engine (`metadata-redis`), or either (`aws+metadata-redis`)."""
    environ, wanted, omitted = {}, [], []
    for part in choice.split("+"):
        engine = part.removeprefix("metadata-")
        if engine != part and engine in (*engines.SERVICES, *EMBEDDED_ENGINES):
            environ[engines.VARIABLE] = engine
            wanted.append("each_engine")
            omitted += ["needs_sqlite", *(["beside_the_server"] if engine in EMBEDDED_ENGINES else [])]
        elif part in storages.SERVICES:
            environ[storages.VARIABLE] = part
            wanted.append("each_backend")
        else:
            raise KeyError(part)
    marks = " and not ".join([f"({' or '.join(wanted)}) and {USUAL}", *omitted])
    return Group(f"api/s3 {SMOKE} clients/tools/test_boto3_transfers.py", marks, environ)


def in_cluster(condition: str, marks: str) -> Group:
    return Group(
        "api/s3", f"({marks}) and {USUAL} and not needs_sqlite", {on_cluster.VARIABLE: condition}, is_serial=True
    )


QUICK = "api clients/pytest_plugin contract system/backup/export system/released system/server system/tiering unit"
# Files start in this order, so that none of the long ones is left to run alone at the end.
SLOWEST_IN_CI = (
    "system/released system/cluster system/reliability system/backup system/power system/migration clients/tools "
    "packaging/helm"
)
SMOKE = "clients/tools/test_boto3.py"
CI_MARKS = f"ci and not full and {USUAL}"
QUICK_MARKS = f"not full and not ci and {USUAL}"
# Single-process engines are tested only in tests/contract. So are DynamoDB, Firestore and Cosmos DB, whose emulators
# would take hours.
BACKENDS = (
    "local",
    "memory",
    "sqlite",
    "erasure",
    "tiered",
    "aws",
    "aws-moto+metadata-postgres",
    "gcp+metadata-raft",
    "azure+metadata-redis",
)
ON_BACKENDS = {f"on-{choice}": on(choice) for choice in BACKENDS}  # the name "backends" selects all of these

FULL = {
    "unit": Group("unit", has_random_hashes=True),
    "contract": Group("contract", has_random_hashes=True),
    "s3": Group("api/s3 api/conformance"),
    "server": Group("system/server"),
    "security": Group("api/security api/iam api/admin api/modes", has_random_hashes=True),
    "released": Group("system/released"),
    "reliability": Group("system/reliability"),
    "backup": Group("system/backup"),
    "cluster": Group("system/cluster"),
    "power": Group("system/power"),
    "tiering": Group("system/tiering"),
    "moving-in": Group("system/migration api/state clients/pytest_plugin"),
    "origins": Group("api/origins"),
    "history": Group("api/history"),
    "trash": Group("api/trash"),
    "mutants": Group("system/mutants"),
    "clients": Group("clients/tools"),
    "applications": Group("clients/applications", arguments=("--timeout", "1800"), jobs_per_cpu=1),
    "iceberg": Group(
        "clients/iceberg api/iceberg system/iceberg unit/iceberg", arguments=("--timeout", "900"), jobs_per_cpu=1
    ),
    "pythons": Group("packaging/pythons", arguments=("--timeout", "900"), is_serial=True),
    "helm": Group("packaging/helm"),
    "prometheus": Group("system/prometheus"),
    "console": Group("api/console"),
    "pages": Group("packaging/pages"),
    "long-way": Group("api/s3", f"(not full or each_path) and {USUAL}", {"BLEEPSTORE_SERVER_SHORT_WAY": "false"}),
    "hooked": Group(
        "api/s3 api/conformance api/iam",
        f"(not full or each_path) and {USUAL}",
        {"BLEEPSTORE_SERVER_EXTENSION": str(ROOT / "tests/support/empty_hooks.py")},
    ),
    **ON_BACKENDS,
    "s3-cluster": in_cluster(on_cluster.WHOLE, f"not full or {EACH_STORE}"),
    "s3-cluster-degraded": in_cluster(on_cluster.DEGRADED, EACH_STORE),
    "s3-gateway": Group("api/s3", f"not full and {USUAL}", {on_gateway.VARIABLE: "1"}),
    "s3-trash": Group("api/s3", f"not full and {USUAL}", {"BLEEPSTORE_TRASH_KEEP": "7d"}),
    # Mutants are excluded, because only the fixed examples are certain to detect them.
    "random": Group(
        "unit contract system/server api/iam system/reliability/models/test_reference_model.py",
        f"hypothesis and not full and {USUAL}",
        arguments=("-k", "not mutant"),
        has_random_examples=True,
        has_random_hashes=True,
    ),
    "image": Group("packaging/image", "image", arguments=("--timeout", "3600"), is_serial=True, needs_containers=True),
    "kubernetes": Group(
        "packaging/kubernetes",
        "image",
        arguments=("--timeout", "3600"),
        is_serial=True,
        needs_containers=True,
        needs_kubernetes=True,
    ),
}
OTHERS = {
    "quick": Group(QUICK, QUICK_MARKS, {PYTHON_ONLY: "1"}, jobs_per_cpu=1),
    "ci": Group(f"{SLOWEST_IN_CI} system/iceberg {QUICK}", CI_MARKS),
    "ci-postgres-aws": replace(on("aws+metadata-postgres"), paths=SMOKE, marks=USUAL, is_serial=True),
    "ci-rqlite": replace(on("metadata-raft"), paths=SMOKE, marks=USUAL, is_serial=True),
    "nightly": Group(
        f"{QUICK} clients/tools system/cluster system/iceberg system/migration system/reliability system/backup",
        "not image",
        {"BLEEPSTORE_TEST_PROFILE": "nightly"},
        ("--timeout", "14400", "-k", "not mutant"),
        has_random_examples=True,
        has_random_hashes=True,
    ),
    "limits": Group("limits", "", arguments=("--timeout", "1500"), is_serial=True, needs_containers=True),
    "endpoint": Group(
        "api/s3", environ={name: os.environ.get(name, "") for name in ENDPOINT}, arguments=("-rfE",), is_serial=True
    ),
}


def group_of(name: str) -> Group:
    """Return the group with this name. Raise KeyError if the name is unknown."""
    return on(name.removeprefix("on-")) if name.startswith("on-") else (FULL | OTHERS)[name]
