"""Measures how soon a bad client is rejected or cut off, and how long it delays others (R-09, R-19, S-21, S-23)."""

from __future__ import annotations

import time
from functools import partial
from pathlib import Path

import pytest

from tests.limits.conftest import Figure
from tests.limits.cost import cost_s
from tests.limits.laps import Laps
from tests.system.server import conftest as apps
from tests.system.server.certificates import self_signed
from tests.system.server.conftest import AppServer, StartApp
from tests.system.server.http.body_checks import (
    BODY,
    SENT_BEFORE_SILENCE,
    SILENT_BODIES,
    ask_during_a_fast_body,
    assert_left_in_the_kernel,
    cut_anywhere,
    drip_bodies,
    drip_head,
    fall_silent,
    upload_beside_paused_clients,
)
from tests.system.server.http.framing_checks import REFUSED, assert_refused
from tests.system.server.http.hostile_heads import HOSTILE_SECTIONS, outcome
from tests.system.server.http.response_checks import LARGE_ANSWERS, large_answer, read_slowly, stop_reading
from tests.system.server.wire import get

shared_app, app_server, app_certificate = apps.shared_app, apps.app_server, apps.app_certificate

SHORT_LIMITS = {
    "head_timeout_ms": 700, "idle_timeout_ms": 1_500, "body_stall_ms": 700, "body_window_ms": 1_000,
    "send_stall_ms": 1_000, "linger_timeout_ms": 500,
}  # fmt: skip


@pytest.fixture
def impatient(shared_app: StartApp) -> AppServer:
    return shared_app(limits=SHORT_LIMITS)


def test_bad_requests_are_rejected_quickly(app_server: AppServer, figure: Figure) -> None:
    refusals, cuts = Laps(), Laps()
    for name in REFUSED:
        with refusals:
            assert_refused(app_server, name)
    figure("slowest refusal of a malformed request head", max(refusals), "s", at_most=0.5)
    for framing in ("sized", "chunked"):
        cut_anywhere(app_server, framing, cuts)
    figure("slowest refusal of a body that ends early", max(cuts), "s", at_most=2)


def test_hostile_headers_are_cheap_to_reject(figure: Figure) -> None:
    costs_s = [cost_s(partial(outcome, b"GET / HTTP/1.1\r\n" + section)) for section in HOSTILE_SECTIONS]
    figure("CPU time to refuse hostile headers", max(costs_s) * 1_000, "ms", at_most=50)


def test_stalled_upload_times_out_quickly(impatient: AppServer, figure: Figure) -> None:
    small, large = Laps(), Laps()
    for framing in SILENT_BODIES:
        with small:
            fall_silent(impatient, get("/x", framing, method="PUT") + b"5\r\nhe")
    figure("a silent small upload is cut off (timeout 0.7 s)", max(small), "s", at_most=3)
    for sent in SENT_BEFORE_SILENCE:
        with large:
            fall_silent(impatient, get("/take", f"Content-Length: {len(BODY)}", method="PUT") + BODY[:sent])
    figure("a silent large upload is cut off (timeout 0.7 s)", max(large), "s", at_most=4)


def test_trickling_clients_are_disconnected_quickly(shared_app: StartApp, impatient: AppServer, figure: Figure) -> None:
    server = shared_app(limits={"body_window_ms": 1_000})
    cuts, others = Laps(), Laps()
    with cuts:
        drip_bodies(server, "/x", 200, others)
    figure("200 dripping uploads are cut off (window 1 s)", cuts[-1], "s", at_most=8)
    figure("second slowest request beside 200 dripping uploads", sorted(others)[-2], "s", at_most=0.3)
    with cuts:
        drip_bodies(server, "/take", 1)
    figure("a dripping large upload is cut off (window 1 s)", cuts[-1], "s", at_most=6)
    with cuts:
        drip_head(impatient)
    figure("a dripping request head is cut off (timeout 0.7 s)", cuts[-1], "s", at_most=2)


def test_idle_connections_are_closed_soon(impatient: AppServer, figure: Figure) -> None:
    with impatient.wire() as fresh, impatient.wire() as kept:
        kept.send(get("/x"))
        assert kept.answer().status == 200
        began_s = time.monotonic()
        assert fresh.is_closed()
        figure("a silent new connection is closed (timeout 0.7 s)", time.monotonic() - began_s, "s", at_most=1.4)
        assert kept.is_closed()
        figure("an idle connection is closed (timeout 1.5 s)", time.monotonic() - began_s, "s", at_most=3)


def test_stalled_download_is_disconnected_quickly(impatient: AppServer, tmp_path: Path, figure: Figure) -> None:
    cuts = Laps()
    for target in LARGE_ANSWERS:
        with cuts:
            stop_reading(impatient, large_answer(target, tmp_path))
    figure("a stalled download is cut off (timeout 1 s)", max(cuts), "s", at_most=2.5)


@pytest.mark.parametrize(("path", "size"), [("/x", 2_000), ("/take", 30_000)])
def test_steady_upload_survives_several_minimum_rate_windows(impatient: AppServer, path: str, size: int) -> None:
    """The upload takes two and a half windows of real time, so the client has to sustain the minimum rate."""
    with impatient.wire() as wire:
        wire.send(get(path, f"Content-Length: {25 * size}", method="PUT"))
        for _ in range(25):
            wire.send(bytes(size))
            time.sleep(0.1)
        assert sum(wire.answer().json["pieces"]) == 25 * size


def test_slow_but_steady_download_is_not_disconnected(impatient: AppServer, tmp_path: Path) -> None:
    read_slowly(impatient, tmp_path, pause_s=0.01)


@pytest.mark.parametrize("is_tls", [False, True])
def test_a_reader_that_frees_little_of_a_full_socket_is_not_disconnected(
    shared_app: StartApp, tmp_path: Path, is_tls: bool
) -> None:
    """At this rate, the socket stays full for several stall timeouts."""
    certificate = str(self_signed(tmp_path)) if is_tls else ""
    with shared_app(limits={"send_stall_ms": 1_000}, certificate=certificate).wire() as wire:
        wire.send(large_answer(LARGE_ANSWERS[0], tmp_path))
        for _ in range(100):
            wire.rest += wire.sock.recv(16_384)
            time.sleep(0.04)
        assert len(wire.answer().body) == 50_000_000


def test_large_uploads_do_not_block_other_clients(app_server: AppServer, figure: Figure) -> None:
    uploads, requests = Laps(), Laps()
    upload_beside_paused_clients(app_server, uploads)
    figure("slowest upload of 3 MiB beside 48 paused uploads", max(uploads), "s", at_most=2)
    ask_during_a_fast_body(app_server, requests)
    figure("slowest request during a fast upload", max(requests), "s", at_most=0.5)


def test_slow_upload_is_drained_from_the_socket_buffer_quickly(app_server: AppServer, figure: Figure) -> None:
    took = Laps()
    with took:
        assert_left_in_the_kernel(app_server, sent=100_000, left=0)
    figure("a slow upload's bytes stay in the kernel", took[0], "s", at_most=5)
