"""Starts programs that embed the server, as docs/connect/extending.md shows, and reads what their hooks have seen."""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent

import requests
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests import ROOT
from tests.support.servers import RunningServer

PROLOGUE = """\
import json
import flask
from flask import request
from bleepstore import create_app
from bleepstore.config import load_config

def note(*facts):
    with open("seen", "a") as file:
        print(json.dumps(facts), file=file)

app = create_app(load_config())
"""


@dataclass
class Program(RunningServer):
    """Gunicorn with the checkout's gunicorn.conf.py and the module `module` in `cwd`. `args` are Gunicorn's."""

    def command(self):
        return [
            sys.executable,
            "-m",
            "gunicorn",
            "-c",
            str(ROOT / "gunicorn.conf.py"),
            *self.args,
            f"{self.module}:app",
        ]

    def environment(self):
        own = {"DATA_DIR": self.data_dir, "SERVER_PORT": self.port, "SERVER_WORKERS": self.workers}
        inherited = super().environment()
        # The checkout's root has a module called `app`.
        inherited["PYTHONPATH"] = inherited["PYTHONPATH"].removeprefix(f"{ROOT}:")
        return {f"BLEEPSTORE_{name}": str(value) for name, value in own.items()} | inherited

    def seen(self):
        """Return what the program has passed to `note`."""
        path = self.cwd / "seen"
        return [tuple(json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []


def program(directory: Path, code: str, *args: str, module="myapp", settings=None, **fields) -> Program:
    """Return a server that is not started yet. `code` follows the line that creates `app`."""
    (directory / f"{module}.py").write_text(PROLOGUE + dedent(code))
    given = {"server.log_format": "json"} | (settings or {})
    environ = {f"BLEEPSTORE_{name.upper().replace('.', '_')}": value for name, value in given.items()}
    return Program(
        directory / "data", args, environ | fields.pop("environ", {}), module=module, cwd=directory, **fields
    )


def events(server: RunningServer, name: str, path: Path | None = None) -> list[dict]:
    lines = (server.log() if path is None else path.read_text()).splitlines()
    return [each for line in lines if line.startswith("{") and (each := json.loads(line)).get("event") == name]


def send(server: RunningServer, method: str, path: str, headers=None, data=b"", *, signed_for=None):
    """Send a request that root has signed, for the host `signed_for` if that is given."""
    request = AWSRequest(method, f"{signed_for or server.endpoint}{path}", headers, data)
    S3SigV4Auth(Credentials(server.access_key, server.secret_key), "s3", "us-east-1").add_auth(request)
    return requests.request(
        method, server.endpoint + path, headers=dict(request.headers), data=data, timeout=300, allow_redirects=False
    )
