"""Measures how long slow IAM and STS operations delay other requests."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.api.iam.conftest import Account
from tests.api.iam.many_users import USERS, with_users
from tests.api.iam.web_identities import CALLERS, hanging, impatient, refusal, secured, unsigned_client
from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.support.waiting import wait_until

__all__ = ["impatient", "secured"]  # fixtures


def test_long_listings_let_other_requests_run(start_server: StartServer, figure: Figure) -> None:
    """R-35: without yielding, the only worker would serve no other client until it had read all users."""
    server = start_server()
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")
    iam = with_users(server)
    iam.list_users()  # the first IAM request imports modules
    # A busy machine delays a request occasionally. A listing that never yields delays one in every round.
    share = min(_share_waited(iam, s3) for _ in range(5))
    figure(f"longest wait of a request, as a share of a count of {USERS:,} users", 100 * share, "%", at_most=50)


def _share_waited(iam: Any, s3: Any) -> float:
    """Return the longest wait of a request during GetAccountSummary, as a fraction of that call's duration."""
    waits_s = []
    with ThreadPoolExecutor(1) as pool:
        began_s = time.perf_counter()
        summary = pool.submit(iam.get_account_summary)
        while not summary.done():
            asked_s = time.perf_counter()
            s3.head_bucket(Bucket="bucket")
            waits_s.append(time.perf_counter() - asked_s)
        took_s = time.perf_counter() - began_s
    assert summary.result()["SummaryMap"]["Users"] == USERS
    return max(waits_s, default=took_s) / took_s


def test_hanging_identity_provider_does_not_delay_s3_requests_and_logins_time_out(
    impatient: Account,
    secured: Path,
    figure: Figure,
) -> None:
    sts, waits_s = unsigned_client(impatient.server), []
    with hanging(impatient, secured) as provider, ThreadPoolExecutor(CALLERS) as pool:
        began_s = time.monotonic()
        waiting = [pool.submit(refusal, sts, provider.token()) for _ in range(CALLERS)]
        wait_until(lambda: provider.asked, "the request to the provider")
        for _ in range(20):
            asked_s = time.monotonic()
            impatient.server.client().list_buckets()
            waits_s.append(time.monotonic() - asked_s)
        assert {each.result() for each in waiting} == {"IDPCommunicationError"}
        took_s = time.monotonic() - began_s
    figure("longest S3 request while an identity provider hangs", max(waits_s), "s", at_most=2)
    figure(f"refusal of {CALLERS} logins while their identity provider hangs", took_s, "s", at_most=15)
