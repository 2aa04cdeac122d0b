"""ClickHouse, embedded as chDB: tables on S3 disks, backups, and the table function s3()."""

from __future__ import annotations

from tests.clients.applications.workspace import PROGRAMS, READ_AND_WRITE, Application, Workspace
from tests.support.components import require_tool


def life_cycle(work: Workspace) -> None:
    settings = f"""<clickhouse>
      <openSSL><client><caConfig>{work.certificate}</caConfig></client></openSSL>
      <s3><use_environment_credentials>0</use_environment_credentials></s3>
      <send_crash_reports><enabled>false</enabled></send_crash_reports>
    </clickhouse>"""
    work.run(require_tool("clickhouse", "bin/python"), PROGRAMS / "clickhouse.py", work.write("config.xml", settings))


APPLICATION = Application("clickhouse", READ_AND_WRITE, life_cycle)
