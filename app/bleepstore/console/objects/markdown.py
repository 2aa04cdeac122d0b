"""Converts Markdown to HTML in a short-lived process, whose time and memory the kernel limits.

A few kilobytes of tables or links can expand to hundreds of megabytes, and the parser has no limit on its work. A thread
would not help, because it cannot be stopped, and competes with other requests for the GIL.
"""

from __future__ import annotations

import resource
import subprocess
import sys
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.util.child_python import bare_environ, confine, start_module

CPU_MAX_S: Final = 2
MEMORY_MAX_BYTES: Final = 48 << 20
HTML_MAX_BYTES: Final = 1 << 20
PROCESSES_MAX: Final = 2  # in each worker

_WAITERS: Final = runtime.Threads(PROCESSES_MAX, runtime.QUEUE_WAIT_MAX_S)


def to_html(text: str) -> str | None:
    """Return safe HTML, or None if the text exceeds a limit. Raises: SlowDown."""
    return _WAITERS.offload(_run_process, text)


def _run_process(text: str) -> str | None:
    with start_module(__name__, environ=bare_environ(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        html, _ = process.communicate(text.encode())
    return None if process.returncode else html.decode()


def _main() -> int:
    from markdown_it import MarkdownIt  # the workers do not need it

    parser = MarkdownIt("js-default").disable("image")  # this preset escapes HTML
    confine(MEMORY_MAX_BYTES)
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_MAX_S, CPU_MAX_S))
    with suppress(MemoryError):
        html = parser.render(sys.stdin.buffer.read().decode()).encode()
        if len(html) <= HTML_MAX_BYTES:
            sys.stdout.buffer.write(html)
            return 0
    return 1


if __name__ == "__main__":
    sys.exit(_main())
