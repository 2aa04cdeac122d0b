"""Runs the commands in docs/tasks/access-logs.md with the AWS CLI."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from tests import ROOT
from tests.api.s3.access_logs.access_log_records import parse, wait_for
from tests.clients.tools.drivers import AwsCli
from tests.support.servers import RunningServer

PAGE = (ROOT / "docs/tasks/access-logs.md").read_text()


@pytest.mark.full
def test_documented_commands_enable_download_and_disable_access_logs(tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", module="tests.api.s3.access_logs.access_logs_often")
    try:
        aws = AwsCli(server.start(), tmp_path)
        on, read, off = (
            re.split(r"^aws --endpoint-url \S+ ", script, flags=re.MULTILINE)[1:]
            for script in re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
        )
        for command in on:
            aws.run(*shlex.split(command))
        s3 = server.client()
        s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"cat")
        wait_for(s3, "logs", "photos/", bool)
        aws.run(*shlex.split(read[0].partition("\n")[0]))  # in `tmp_path`
        (log,) = (tmp_path / "logs").iterdir()
        assert parse(log.read_text().rstrip("\n"))["key"] == "cat.jpg"
        for command in off:
            aws.run(*shlex.split(command))
        assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket="photos")
    finally:
        server.kill9()
