"""S3 Select with the AWS CLI and `mc sql`."""

from __future__ import annotations

import gzip
from pathlib import Path
from typing import Any

from tests.clients.tools.drivers import AwsCli
from tests.clients.tools.mc import mc_and_server
from tests.support.select import require_select
from tests.support.servers import RunningServer

PEOPLE = b'name,age\n"Lee, Ann",31\nBob,9\n'
SQL = "SELECT s.name FROM S3Object s WHERE s.age > 30"


def test_aws_cli(service: RunningServer, admin: Any, bucket: str, tmp_path: Path) -> None:
    require_select()
    admin.put_object(Bucket=bucket, Key="k", Body=PEOPLE)
    AwsCli(service, tmp_path).run(
        "s3api", "select-object-content", "--bucket", bucket, "--key", "k", "--expression", SQL,
        "--expression-type", "SQL", "--input-serialization", '{"CSV": {"FileHeaderInfo": "USE"}}',
        "--output-serialization", '{"JSON": {}}', str(tmp_path / "result"),
    )  # fmt: skip
    assert (tmp_path / "result").read_text() == '{"name":"Lee, Ann"}\n'


def test_mc_sql(tmp_path: Path) -> None:
    require_select()
    with mc_and_server(tmp_path) as mc:
        s3, bucket = mc.server.client(), mc.bucket()
        s3.put_object(Bucket=bucket, Key="a.csv.gz", Body=gzip.compress(PEOPLE))
        s3.put_object(Bucket=bucket, Key="a.json", Body=b'{"name": "Ann", "age": 31}\n{"age": 9}\n')
        assert mc("sql", "--query", SQL, f"b/{bucket}/a.csv.gz") == '"Lee, Ann"\n'
        assert mc("sql", "--query", SQL, f"b/{bucket}/a.json") == '{"name":"Ann"}\n'
