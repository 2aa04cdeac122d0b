"""R-09, R-10, S-04: the aws-chunked decoder accepts only complete, correctly signed bodies, however they are split."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import pairwise

import pytest
from hypothesis import given, strategies as st

from bleepstore.auth.chunked import CHUNK_MAX_BYTES, LINE_MAX_BYTES, ChunkedDecoder
from bleepstore.domain.errors import IncompleteBody, MalformedTrailerError, S3Error, SignatureDoesNotMatch
from tests.unit.auth.chunks import encode, signer, tiny_chunks

CRC = "x-amz-checksum-crc32"
TRAILERS = ((CRC, "AAAAAA=="),)


def decoder(mode: str, decoded_length: int | None = None) -> ChunkedDecoder:
    trailers = frozenset({CRC}) if mode != "signed" else frozenset[str]()
    is_signed = mode != "unsigned-trailer"
    return ChunkedDecoder(signer() if is_signed else None, mode == "signed-trailer", trailers, decoded_length)


def body(mode: str, chunks: Sequence[bytes], *, like_minio_go: bool = False) -> bytes:
    if mode == "signed":
        return encode(chunks, signed=True)
    is_signed = mode == "signed-trailer"
    return encode(chunks, TRAILERS, signed=is_signed, sign_trailer=is_signed, like_minio_go=like_minio_go)


MODES = ["signed", "signed-trailer", "unsigned-trailer"]
WITH_TRAILER = MODES[1:]
CHUNKS = (b"first chunk\r\n", b"0\r\n\r\n;chunk-signature=", bytes(range(40)))
PLAIN = b"".join(CHUNKS)


def decode(decoder: ChunkedDecoder, pieces: Sequence[bytes]) -> tuple[bytes, dict[str, str]]:
    """Decode a body, and check that decoding it in place gives the same result or the same error."""
    twin = deepcopy(decoder, {id(each): each.copy() for each in vars(decoder).values() if hasattr(each, "hexdigest")})
    try:
        found = b"".join([decoder.feed(piece) for piece in pieces]), dict(decoder.finish())
    except S3Error as error:
        with pytest.raises(type(error)):
            decode_in_place(twin, pieces)
        raise
    assert decode_in_place(twin, pieces) == found
    return found


def decode_in_place(decoder: ChunkedDecoder, pieces: Sequence[bytes]) -> tuple[bytes, dict[str, str]]:
    rooms = [memoryview(bytearray(piece)) for piece in pieces]
    return b"".join([room[: decoder.feed_in_place(room)] for room in rooms]), dict(decoder.finish())


def cut(encoded: bytes, points: Sequence[int]) -> list[bytes]:
    edges = [0, *sorted(point % (len(encoded) + 1) for point in points), len(encoded)]
    return [encoded[begin:end] for begin, end in pairwise(edges)]


@pytest.mark.parametrize("mode", MODES)
def test_a_whole_body_is_decoded(mode: str) -> None:
    trailers = {} if mode == "signed" else dict(TRAILERS)
    for length in (None, len(PLAIN)):
        assert decode(decoder(mode, length), [body(mode, CHUNKS)]) == (PLAIN, trailers)
    assert decode(decoder(mode, 0), [body(mode, ())]) == (b"", trailers)


@pytest.mark.parametrize("mode", MODES)
def test_the_shortcut_for_a_single_chunk_agrees_with_the_general_decoder(mode: str) -> None:
    whole = body("unsigned-trailer", [b"data"])
    changed = [
        [whole[:at] + new + whole[at + dropped :]]
        for at in range(len(whole) + 1)
        for new in (b"", b"0", b"X", b" ", b"\n")
        for dropped in (0, 1)
    ]
    for pieces in (*changed, [whole, whole], [b"1", whole], [b"1\r\nx\r\n", whole]):
        with suppress(S3Error):
            decode(decoder(mode, 4), pieces)


@pytest.mark.parametrize("mode", MODES)
def test_decoding_byte_by_byte_gives_the_same_body(mode: str) -> None:
    encoded = body(mode, CHUNKS)
    pieces = [encoded[at : at + 1] for at in range(len(encoded))]
    assert decode(decoder(mode, len(PLAIN)), pieces)[0] == PLAIN


@given(
    mode=st.sampled_from(MODES),
    chunks=st.lists(st.binary(min_size=1, max_size=300), max_size=5),
    points=st.lists(st.integers(0, 5000), max_size=12),
)
def test_decoding_gives_the_same_body_however_the_input_is_split(
    mode: str, chunks: list[bytes], points: list[int]
) -> None:
    encoded = body(mode, chunks)
    trailers = {} if mode == "signed" else dict(TRAILERS)
    assert decode(decoder(mode, len(b"".join(chunks))), cut(encoded, points)) == (b"".join(chunks), trailers)


@pytest.mark.parametrize("mode", WITH_TRAILER)
def test_a_trailer_line_may_end_with_lf_before_an_empty_line(mode: str) -> None:
    encoded = body(mode, CHUNKS, like_minio_go=True)
    for step in (1, 7, len(encoded)):
        pieces = [encoded[at : at + step] for at in range(0, len(encoded), step)]
        assert decode(decoder(mode, len(PLAIN)), pieces) == (PLAIN, dict(TRAILERS))
    for end in range(len(encoded)):
        cut_short = decoder(mode)
        cut_short.feed(encoded[:end])
        with pytest.raises(IncompleteBody):
            cut_short.finish()


@pytest.mark.parametrize("mode", MODES)
def test_a_body_that_ends_early_is_incomplete_at_every_byte(mode: str) -> None:
    """R-09"""
    encoded = body(mode, CHUNKS)
    for end in range(len(encoded)):
        for length in (None, len(PLAIN)):
            cut_short = decoder(mode, length)
            assert PLAIN.startswith(cut_short.feed(encoded[:end]))
            with pytest.raises(IncompleteBody):
                cut_short.finish()


@pytest.mark.parametrize("mode", ["signed", "signed-trailer"])
def test_changing_any_byte_of_a_signed_body_is_rejected(mode: str) -> None:
    encoded = body(mode, CHUNKS)
    for at in range(len(encoded)):
        for change in (0x01, 0x80):
            changed = encoded[:at] + bytes((encoded[at] ^ change,)) + encoded[at + 1 :]
            with pytest.raises(S3Error) as caught:
                assert decode(decoder(mode, len(PLAIN)), [changed])[0] != PLAIN
            assert caught.value.status in (400, 403)


@given(st.binary(max_size=200), st.sampled_from(MODES))
def test_arbitrary_bytes_are_rejected_with_400_or_403(garbage: bytes, mode: str) -> None:
    """S-24"""
    with pytest.raises(S3Error) as caught:
        decode(decoder(mode), [garbage])
    assert caught.value.status in (400, 403)


def test_chunk_with_a_wrong_signature_raises_instead_of_returning_data() -> None:
    encoded = encode([b"good", b"evil"], signed=True).replace(b"evil", b"EVIL")
    refused = decoder("signed", 8)
    with pytest.raises(SignatureDoesNotMatch):
        refused.feed(encoded)
    with pytest.raises(IncompleteBody):
        refused.finish()


def test_chunks_cannot_be_reordered_repeated_or_omitted() -> None:
    encoded = encode([b"1111", b"2222"], signed=True)
    size = (len(encoded) - len(encode([], signed=True))) // 2
    first, second, last = encoded[:size], encoded[size : 2 * size], encoded[2 * size :]
    for order in ((second, first, last), (first, first, last), (first, last), (second, last), (last,)):
        with pytest.raises(SignatureDoesNotMatch):
            decode(decoder("signed"), order)


def test_decoder_rejects_all_input_after_an_error() -> None:
    broken = decoder("unsigned-trailer")
    with pytest.raises(IncompleteBody):
        broken.feed(b"zz\r\n")
    with pytest.raises(IncompleteBody):
        broken.feed(body("unsigned-trailer", CHUNKS))
    with pytest.raises(IncompleteBody):
        broken.finish()


FRAMING = [
    b"\r\n",
    b"\n",
    b"5\nhello\r\n",
    b"5 \r\nhello\r\n",
    b" 5\r\nhello\r\n",
    b"+5\r\nhello\r\n",
    b"-5\r\n",
    b"0x5\r\nhello\r\n",
    b"1_0\r\n",
    b"5;x=y\r\nhello\r\n",
    b"5;chunk-signature=" + b"0" * 64 + b"\r\nhello\r\n",
    b"5\r\nhello!\r\n",
    b"5\r\nhello\n",
    b"0\r\n\n",
    b"0\r\nx-amz-checksum-crc32:AAAAAA==\n\n",
    b"5\r\nhellohello",
    b"5\r\nhello\rX",
    b"00000000000000005\r\nhello\r\n",
    b"1" * 257,
    b"\r" * 300,
]


@pytest.mark.parametrize("encoded", FRAMING)
def test_malformed_framing_is_rejected(encoded: bytes) -> None:
    with pytest.raises(IncompleteBody):
        decode(decoder("unsigned-trailer"), [encoded + b"\r\n0\r\n\r\n"])


@pytest.mark.parametrize("size", [b"FFFFFFFFFFFFFFFF", b"7fffffffffffffff", b"%x" % (CHUNK_MAX_BYTES + 1)])
def test_oversized_chunk_is_rejected_at_the_chunk_header(size: bytes) -> None:
    """S-04"""
    for decoded_length in (None, int(size, 16)):
        with pytest.raises(IncompleteBody):
            decoder("unsigned-trailer", decoded_length).feed(size + b"\r\n")


def test_maximum_size_chunk_is_streamed_without_buffering() -> None:
    large = decoder("unsigned-trailer", CHUNK_MAX_BYTES)
    assert large.feed(b"%x\r\n" % CHUNK_MAX_BYTES) == b""
    assert len(large.feed(bytes(1 << 20))) == 1 << 20


def test_chunk_that_exceeds_the_decoded_length_is_rejected_at_its_header() -> None:
    """R-10"""
    encoded = body("signed", CHUNKS)
    for length, chunk in ((0, CHUNKS[0]), (len(PLAIN) - 1, CHUNKS[-1])):
        header_end = encoded.index(chunk)
        limited = decoder("signed", length)
        limited.feed(encoded[: header_end - 1])
        with pytest.raises(IncompleteBody):
            limited.feed(encoded[header_end - 1 : header_end])


def test_body_shorter_than_the_decoded_length_is_incomplete() -> None:
    """R-10"""
    with pytest.raises(IncompleteBody):
        decoder("signed", len(PLAIN) + 1).feed(body("signed", CHUNKS))


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("extra", [b"\r\n", b"0", b"\0", b"0\r\n\r\n"])
def test_bytes_after_the_end_of_the_body_are_rejected(mode: str, extra: bytes) -> None:
    for pieces in ([body(mode, CHUNKS) + extra], [body(mode, CHUNKS), extra]):
        with pytest.raises(IncompleteBody):
            decode(decoder(mode, len(PLAIN)), pieces)


BAD_TRAILERS = [
    b"x-amz-checksum-crc32",
    b"x-amz-checksum-crc32 :AAAAAA==",
    b" x-amz-checksum-crc32:AAAAAA==",
    b"x-amz-checksum-crc32:",
    b"x-amz-checksum-crc32:\x01",
    b"x-amz-checksum-crc32:\xc3\xa9",
    b":AAAAAA==",
    b"x-amz-checksum-sha1:AAAAAA==",
    b"x-amz-meta-a:b",
    b"x-amz-trailer-signature:" + b"0" * 64,
    b"x-amz-checksum-crc32:AAAAAA==\r\nx-amz-checksum-crc32:AAAAAA==",
    b"x-amz-checksum-crc32:AAAAAA==\r\nX-Amz-Checksum-CRC32:BBBBBB==",
]


@pytest.mark.parametrize("lines", BAD_TRAILERS)
def test_malformed_or_undeclared_trailer_is_rejected(lines: bytes) -> None:
    with pytest.raises(MalformedTrailerError):
        decode(decoder("unsigned-trailer"), [b"0\r\n" + lines + b"\r\n\r\n"])


def test_trailer_is_rejected_if_none_was_declared() -> None:
    with pytest.raises(MalformedTrailerError):
        decode(decoder("signed"), [encode(CHUNKS, TRAILERS, signed=True)])


def test_missing_declared_trailer_is_rejected() -> None:
    with pytest.raises(MalformedTrailerError):
        decode(decoder("unsigned-trailer"), [encode(CHUNKS, signed=False)])


def test_trailer_of_a_signed_body_needs_a_valid_signature() -> None:
    with pytest.raises(SignatureDoesNotMatch):
        decode(decoder("signed-trailer"), [encode(CHUNKS, TRAILERS, signed=True)])
    whole = body("signed-trailer", CHUNKS)
    with pytest.raises(SignatureDoesNotMatch):
        decode(decoder("signed-trailer"), [whole.replace(b"AAAAAA==", b"AAAAAB==")])
    signature = whole[whole.index(b"x-amz-trailer-signature") : -2]
    value = TRAILERS[0][0].encode() + b":" + TRAILERS[0][1].encode() + b"\r\n"
    with pytest.raises(MalformedTrailerError):
        decode(decoder("signed-trailer"), [whole.replace(value + signature, signature + value)])


def test_trailer_names_are_case_insensitive_and_values_are_trimmed() -> None:
    plain = ChunkedDecoder(None, False, frozenset({CRC}), None)
    assert decode(plain, [b"1\r\na\r\n0\r\nX-Amz-Checksum-CRC32: \tAAAAAA== \r\n\r\n"]) == (b"a", {CRC: "AAAAAA=="})


def test_line_length_limit_is_enforced_to_the_byte() -> None:
    name = "x-amz-checksum-crc32"
    value = "A" * (LINE_MAX_BYTES - len(name) - 3)
    line = f"{name}:{value}\r\n".encode()
    for step in (1, 7, 1000):
        encoded = b"0\r\n" + line + b"\r\n"
        pieces = [encoded[at : at + step] for at in range(0, len(encoded), step)]
        assert decode(decoder("unsigned-trailer"), pieces)[1] == {CRC: value}
        encoded = b"0\r\n" + line.replace(b":A", b":AA") + b"\r\n"
        with pytest.raises(IncompleteBody):
            decode(decoder("unsigned-trailer"), [encoded[at : at + step] for at in range(0, len(encoded), step)])


@pytest.mark.parametrize("feed_bytes", [1, 1 << 20])
def test_tiny_chunks_and_tiny_feeds_are_decoded(feed_bytes: int) -> None:
    assert tiny_chunks(2_000, feed_bytes) == b"a" * 2_000
