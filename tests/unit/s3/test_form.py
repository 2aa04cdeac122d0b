"""A form gives the same fields and file, however the network divides it and however its file is read."""

from __future__ import annotations

import itertools
from collections.abc import Iterable

import pytest
from hypothesis import given, strategies as st

from bleepstore.domain.errors import IncompleteBody, MalformedPOSTRequest, MaxPostPreDataLengthExceeded
from bleepstore.domain.payload import BytesPayload
from bleepstore.s3.parsing.form import BEFORE_FILE_MAX_BYTES, FIELDS_MAX_BYTES, read_form

TYPE = "multipart/form-data; boundary=mark"
KEY = b'--mark\r\nContent-Disposition: form-data; name="key"\r\n\r\nk\r\n'
FILE = b'--mark\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n'
END = b"\r\n--mark--\r\n"
NEAR_BOUNDARIES = [
    b"\r",
    b"\n",
    b"\r\n",
    b"\r\n--mar",
    b"\r\n--markx",
    b"\r\n--mark-x",
    b"\r\n--mark \rx",
    b"x\n--mark\n",
]


class Arriving(BytesPayload):
    """A body that arrives in pieces of these sizes, and then all at once."""

    def __init__(self, data: bytes, sizes: Iterable[int]) -> None:
        super().__init__(data)
        self._sizes = iter(sizes)

    def receive(self, max_bytes: int) -> bytes:
        return super().receive(min(max_bytes, next(self._sizes, max_bytes)))


def read(body: bytes, sizes: Iterable[int] = (), room_bytes: int | None = None) -> tuple[dict[str, str], bytes]:
    """Read the file as a large body if there is a `room_bytes`, and otherwise as a small one."""
    fields, _, file = read_form(Arriving(body, sizes), TYPE)
    data = bytearray()
    if room_bytes is None:
        while received := file.receive(1_000):
            data += file.decode(received)
    else:
        room = memoryview(bytearray(room_bytes))
        while file.wait():
            data += room[: file.read_into(room) or 0]
    file.finish()
    return fields, bytes(data)


@pytest.mark.parametrize("room_bytes", [None, 1, 1_000])
@pytest.mark.parametrize("end", [END, b"\r\n--mark \t\r\nanything"])
def test_a_pause_at_any_byte_changes_nothing(end: bytes, room_bytes: int | None) -> None:
    body = KEY + FILE + b"the file" + end
    for at in range(1, len(body)):
        assert read(body, [at], room_bytes) == ({"key": "k"}, b"the file"), body[:at]


@given(
    st.lists(st.sampled_from(NEAR_BOUNDARIES)).map(b"".join),
    st.lists(st.integers(1, 200), min_size=1),
    st.none() | st.integers(1, 200),
)
def test_near_boundaries_belong_to_the_file(data: bytes, sizes: list[int], room_bytes: int | None) -> None:
    assert read(KEY + FILE + data + END, itertools.cycle(sizes), room_bytes) == ({"key": "k"}, data)


@pytest.mark.parametrize(
    ("body", "data"),
    [
        (b"a preamble\r\n" + KEY + FILE + b"x" + END, b"x"),
        ((KEY + FILE).replace(b"\r", b"") + b"x\r\n--mark--", b"x\r"),
        (KEY + FILE.replace(b"; name", b";\r\n\tname") + b"x" + END, b"x"),
        (KEY + FILE.replace(b"Content-Disposition", b"X: y\r\ncontent-disposition") + b"x" + END, b"x"),
        (KEY + FILE + END.removeprefix(b"\r\n"), b""),
    ],
    ids=["preamble", "line feeds", "folded header", "other header", "no body"],
)
def test_unusual_forms_are_read(body: bytes, data: bytes) -> None:
    assert read(body) == read(body, itertools.repeat(1)) == ({"key": "k"}, data)


@pytest.mark.parametrize("room_bytes", [None, 1_000])
def test_a_file_without_a_whole_boundary_is_incomplete(room_bytes: int | None) -> None:
    for length in range(len(END) - 2):
        with pytest.raises(IncompleteBody):
            read(KEY + FILE + b"x" + END[:length], room_bytes=room_bytes)


@pytest.mark.parametrize("head", [b"X: y", b"Content-Disposition: form-data; name=\xff"])
def test_a_part_needs_a_readable_disposition(head: bytes) -> None:
    with pytest.raises(MalformedPOSTRequest):
        read(b"--mark\r\n" + head + b"\r\n\r\nx\r\n" + FILE + END)


@pytest.mark.parametrize("first_bytes", [1, 1_000, BEFORE_FILE_MAX_BYTES])
def test_the_limits_before_the_file_do_not_depend_on_the_pieces(first_bytes: int) -> None:
    def with_key(length: int) -> bytes:
        return KEY.replace(b"\nk", b"\n" + b"k" * length) + FILE + bytes(100_000) + END

    assert read(with_key(FIELDS_MAX_BYTES - 3), [first_bytes])[1] == bytes(100_000)
    for body in with_key(FIELDS_MAX_BYTES - 2), bytes(BEFORE_FILE_MAX_BYTES) + b"\r\n" + with_key(1):
        with pytest.raises(MaxPostPreDataLengthExceeded):
            read(body, [first_bytes])
