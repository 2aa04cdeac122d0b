"""Follows a page of the manual as a reader does: every command as printed, in page order, in one shell.

* A block marked `sh` runs in bash. Every command must succeed, unless its comment is `# fails with CODE`.
* A block marked `text` is an excerpt from the output of the block before it. Its lines must appear in that order. `…`
  stands for any text, and the number of blanks does not matter.
* If the last command of a block is `bleepstore serve`, it runs as if in another terminal, until the test stops it.
* Nothing else is changed but the ports, and the example paths and addresses that the test names.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests import ROOT
from tests.support.components import require, require_aws_cli
from tests.support.nowhere import NO_IDENTITY, NO_WAY_OUT
from tests.support.ports import free_port
from tests.support.servers import GUARD, PASSED_ON, RunningServer

BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```\n(?:\n```text\n(.*?)^```$)?", re.DOTALL | re.MULTILINE)
SERVE = re.compile(r"^bleepstore serve\b.*\n\Z", re.MULTILINE)


@dataclass(frozen=True)
class Block:
    language: str
    code: str
    output: str


@dataclass
class PageServer(RunningServer):
    """A server that is started by a page's command line, with the variables of the reader's shell."""

    line: str = ""

    def command(self) -> list[str]:
        return ["bash", "-c", f"exec {self.line}"]

    def environment(self) -> dict[str, str]:
        return dict(self.environ)


@dataclass
class Reader:
    """A shell in an empty home directory, and the server that a page has started from it."""

    home: Path
    port: int
    shell: subprocess.Popen[str]
    cleanup: ExitStack
    blocks: list[Block] = field(default_factory=list)
    server: PageServer = field(init=False)

    def open(self, page: str, replacements: dict[str, str] | None = None) -> None:
        """Turn to a page below docs/. `replacements` maps its example paths and addresses to real ones."""
        text = (ROOT / "docs" / page).read_text()
        for printed, real in (replacements or {}).items():
            assert printed in text, f"{page} does not mention {printed}"
            text = text.replace(printed, real)
        text = text.replace("127.0.0.1:9000", f"127.0.0.1:{self.port}")
        self.blocks = [Block(*found) for found in BLOCK.findall(text)]

    def follow(self, words: str) -> str:
        """Run the blocks up to and including the next one that contains `words`, and return that one's output."""
        assert any(words in block.code for block in self.blocks), f"the rest of the page does not have {words!r}"
        while True:
            block = self.blocks.pop(0)
            assert block.language == "sh", f"the test must take this block:\n{block.code}"
            output = self.run(SERVE.sub("", block.code))
            assert _has_excerpt(output, block.output), f"{block.code}\nprinted:\n{output}\ninstead of:\n{block.output}"
            if serve := SERVE.search(block.code):
                self._serve(serve[0])
            if words in block.code:
                return output

    def take(self, language: str) -> str:
        """Return the next block, which is not a command, for the test to use as the page says."""
        block = self.blocks.pop(0)
        assert block.language == language, f"the test has skipped this block:\n{block.code}"
        return block.code

    def run(self, commands: str) -> str:
        """Run commands in the shell, and return their output and their errors as one text."""
        assert self.shell.stdout is not None
        log = self.home.parent / "output"
        script = f"failures=0; {{ :\n{commands}\n}} < /dev/null > {shlex.quote(str(log))} 2>&1; echo $failures"
        print(script, file=self.shell.stdin, flush=True)
        failures, output = self.shell.stdout.readline().strip(), log.read_text()
        codes = re.findall(r"# fails with (\w+)", commands)
        is_as_printed = failures == str(len(codes)) and all(f"({code})" in output for code in codes)
        assert is_as_printed, f"{commands}\nhad {failures or 'fatal'} failures, and printed:\n{output}"
        return output

    def _serve(self, line: str) -> None:
        variables = dict(each.split("=", 1) for each in self.run("env -0").split("\0") if each)
        self.server = PageServer(
            self.home.parent / "server", environ=variables, port=self.port, cwd=Path(variables["PWD"]), line=line
        )
        self.cleanup.callback(self.server.kill9)
        self.server.start()


@contextmanager
def reading(directory: Path) -> Iterator[Reader]:
    """Open a shell that has `bleepstore`, `aws`, `curl` and `openssl`, but no keys. Stop all processes afterwards."""
    home, programs, port = directory / "home", directory / "bin", free_port()
    home.mkdir()
    programs.mkdir()
    for program in (require_aws_cli(), require("curl"), require("openssl")):
        (programs / Path(program).name).symlink_to(program)
    command = shlex.join(["env", f"PYTHONPATH={ROOT}/app:{GUARD}", sys.executable, "-m", "bleepstore"])
    (programs / "bleepstore").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    (programs / "bleepstore").chmod(0o755)
    environ = {name: os.environ[name] for name in PASSED_ON if name in os.environ} | NO_IDENTITY | NO_WAY_OUT
    environ |= {"HOME": str(home), "PATH": f"{programs}:{os.environ['PATH']}", "AWS_EC2_METADATA_DISABLED": "true"}
    environ |= {"BLEEPSTORE_SERVER_PORT": str(port), "BLEEPSTORE_SERVER_WORKERS": "1"}
    with (
        subprocess.Popen(
            ["bash", "--norc", "-u", "-o", "pipefail"], env=environ, cwd=home, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, text=True, start_new_session=True,
        ) as shell,
        ExitStack() as cleanup,
    ):  # fmt: skip
        cleanup.callback(os.killpg, shell.pid, signal.SIGKILL)
        reader = Reader(home, port, shell, cleanup)
        reader.run("trap 'failures=$((failures + 1))' ERR")
        yield reader


def _has_excerpt(output: str, excerpt: str) -> bool:
    lines = (" ".join(line.split()) for line in output.splitlines())
    patterns = (re.escape(" ".join(line.split())).replace("…", ".*") for line in excerpt.splitlines())
    return all(any(re.fullmatch(pattern, line) for line in lines) for pattern in patterns)
