"""A server drops what only documents its code, and keeps what the code needs."""

import subprocess
import sys

SCRIPT = """
import typing
from bleepstore.util import lean_modules, sizes
lean_modules.enable()
import textwrap
from bleepstore.domain import ranges

for function in (sizes.binary_size, ranges.ByteRange.content_range):  # loaded before and after
    assert (function.__doc__, function.__annotations__) == (None, {})
    assert not any("Format" in each for each in function.__code__.co_consts if isinstance(each, str))
assert (sizes.binary_size(1_536), ranges.ByteRange(2, 3).content_range(9)) == ("1.50 KiB", "bytes 2-4/9")
assert typing.get_type_hints(ranges.ByteRange) == {"start": int, "length": int}
assert textwrap.dedent.__doc__
"""


def test_only_the_functions_of_this_package_lose_their_annotations_and_docstrings():
    subprocess.run([sys.executable, "-c", SCRIPT], check=True)
