"""Fuzzes one parser with atheris: python -m tests.fuzz TARGET FOLDER [SECONDS].

The corpus is kept in the directory FOLDER between runs. If an input makes the target raise an exception, the input is
saved in FOLDER/findings and the run continues. Only one input is saved for each exception type and source line. An
input that hangs or uses too much memory ends the run.
"""

from __future__ import annotations

import argparse
import sys
import traceback
from pathlib import Path

import atheris

# Instrumenting other packages would slow the fuzzer down without guiding it.
with atheris.instrument_imports(include=["bleepstore", "joserfc"]):
    import joserfc.jwt  # noqa: F401 - the server imports it lazily, for the first token

    import bleepstore.select.engine.execution  # noqa: F401 - its targets import it lazily
    from tests.fuzz.targets import TARGETS


def main() -> None:
    parser = argparse.ArgumentParser("python -m tests.fuzz", description=__doc__)
    parser.add_argument("target", choices=TARGETS)
    parser.add_argument("folder", type=Path)
    parser.add_argument("seconds", type=int, nargs="?", default=600)
    options = parser.parse_args()
    target = TARGETS[options.target]
    corpus, findings = options.folder / options.target, options.folder / "findings"
    for folder in (corpus, findings):
        folder.mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(target.seeds):
        (corpus / f"seed-{number}").write_bytes(seed)
    words = options.folder / f"{options.target}.dict"
    words.write_text("".join('"' + "".join(f"\\x{byte:02x}" for byte in word) + '"\n' for word in target.words))
    seen: set[str] = set()

    def run(data: bytes) -> None:
        try:
            target.read(data)
        except Exception as error:
            place = traceback.extract_tb(error.__traceback__)[-1]
            name = f"{options.target}-{type(error).__name__}-{Path(place.filename).stem}-{place.lineno}"
            if name not in seen:
                seen.add(name)
                (findings / name).write_bytes(data)
                print(f"FINDING {name}\n{traceback.format_exc()}", file=sys.stderr)

    flags = f"-max_total_time={options.seconds} -max_len=8192 -timeout=20 -rss_limit_mb=1024 -print_final_stats=1"
    atheris.Setup([sys.argv[0], *flags.split(), f"-dict={words}", f"-artifact_prefix={findings}/", str(corpus)], run)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
