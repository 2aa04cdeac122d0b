"""Runs the commands in docs/tasks/websites.md with the AWS CLI."""

from __future__ import annotations

import http.client
import re
import shlex
from pathlib import Path

import pytest

from tests import ROOT
from tests.clients.tools.drivers import AwsCli, run
from tests.conftest import StartServer
from tests.support.components import require
from tests.support.waiting import PATIENCE_S

PAGE = (ROOT / "docs/tasks/websites.md").read_text()


@pytest.mark.full
def test_documented_commands_create_a_working_website(start_server: StartServer, tmp_path: Path) -> None:
    script, local = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    serve, curl = (shlex.split(line) for line in local.splitlines())
    server = start_server(*serve[2:])
    public = tmp_path / "public"
    public.mkdir()
    for name in ("index", "error"):
        (public / f"{name}.html").write_text(name)
    (tmp_path / "page.html").write_text("page")
    aws = AwsCli(server, tmp_path)
    commands = re.split(r"^aws --endpoint-url \S+ ", script, flags=re.MULTILINE)[1:]
    commands += re.findall(r"`aws --endpoint-url \S+ (s3 cp [^`]*)`", PAGE)
    assert len(commands) == 5
    for command in commands:
        aws.run(*shlex.split(command.replace("\\\n", " ")))
    assert run([require(curl[0]), curl[1].replace(":9000", f":{server.port}")]) == "index"
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=PATIENCE_S)
    for path, status, body, where in (
        ("/", 200, b"index", None),
        ("/missing", 403, b"error", None),
        ("/old.html", 301, b"", "/new.html"),
    ):
        connection.request("GET", path, headers={"Host": "shop.web.localhost"})
        answer = connection.getresponse()
        assert (answer.status, answer.read(), answer.headers["Location"]) == (status, body, where), path
    connection.close()
