"""Past folders, rewinds and forks, without a browser."""

from __future__ import annotations

import html
import re
import uuid
from contextlib import closing

import pytest
import requests

from bleepstore.console.history import past
from bleepstore.console.objects.listing import PAGE_ROWS
from loadtests.support import filling
from tests.api.admin.api import Keys
from tests.api.console.history import AFTER, BEFORE, REWOUND, damaged, execute, moment, run
from tests.api.console.site import Client, at, hidden, in_folder, names, unique
from tests.api.iam.openid_provider import CLIENT, CLIENT_SECRET, CONFIGURATION, OpenIdProvider
from tests.support.jobs import allow
from tests.support.replicas import Sender

JOBS = allow(["admin:RewindBucket", "admin:ForkBucket"])


def pages(client, bucket, **query):
    found = [client.get(at(bucket, "/past", **query)).text]
    while following := re.search(r'href="\?(.*?)">Next page', found[-1]):
        found.append(client.get(at(bucket, "/past") + html.unescape(following[1])).text)
    return found


def test_past_folder_has_only_what_existed_and_what_the_visitor_may_list(site, root):
    bucket, then = damaged(site)
    path = at(bucket, "/past", prefix="team", time=then)
    assert names(root.get(path).text) == ["sub", "changed", "same"]
    assert names(root.get(at(bucket, "/past", prefix="team/")).text) == ["later", "changed", "same"]
    assert names(site.client(site.user(allow(["s3:ListBucket", "s3:GetObject"]))).get(path).text) == []

    secret = allow("s3:ListBucketVersions", Effect="Deny", Condition={"StringLike": {"s3:prefix": "team/later/*"}})
    narrow = site.client(site.user(*in_folder(bucket, "team/"), secret))
    page = narrow.get(path).text
    assert (names(page), page.count("May have been empty")) == (["later", "sub", "changed", "same"], 1)
    assert not re.search("Rewind|Fork", page)
    assert "You cannot see the history" in narrow.get(at(bucket, "/past", time=then)).text
    assert narrow.post(at(bucket, "/rewind"), prefix="team/", time=then).status_code == 403


def test_refusals_name_their_cause(site, root):
    bucket, plain = site.bucket(versioned=True), site.bucket()
    for name, time, cause in (
        (bucket, "2999-01-01T00:00Z", "is in the future"),
        (bucket, "2020-01-01T00:00", "has no time zone"),
        (plain, "1s", "has never had versioning"),
    ):
        assert cause in root.get(at(name, "/past", time=time)).text
        assert cause in root.post(at(name, "/rewind"), time=time).text
        assert cause in root.post(at(name, "/fork"), time=time, new_bucket=unique("fork")).text
    assert "already exists" in root.post(at(bucket, "/fork"), new_bucket=plain).text


def test_confirmation_runs_the_previewed_order_whatever_its_form_says(site, root):
    bucket, then = damaged(site)
    preview, _ = run(root, at(bucket, "/rewind"), prefix="team/", time=then)
    assert site.contents(bucket) == AFTER
    assert root.post("/bucket-job/undo", id=preview).status_code == 409
    assert site.client(site.user(allow("s3:*"), JOBS)).post("/bucket-job/confirm", id=preview).status_code == 404
    job, _ = run(root, "/bucket-job/confirm", id=preview, prefix="", delete="1", time="1s")
    assert site.contents(bucket) == AFTER | REWOUND
    assert root.post("/bucket-job/confirm", id=job).status_code == 409


@pytest.mark.full
@pytest.mark.parametrize("login", ["user", "restricted key", "single sign-on"])
def test_jobs_have_the_rights_of_the_login(start_site, login):
    with closing(OpenIdProvider()) as provider:
        site = start_site(
            *("--auth.openid_config_url", provider.url + CONFIGURATION, "--auth.openid_client_id", CLIENT),
            *("--auth.openid_client_secret", CLIENT_SECRET),
        )
        bucket, then = damaged(site)
        statements = [allow("s3:*"), JOBS, allow("s3:*", f"arn:aws:s3:::{bucket}/teammate", Effect="Deny")]
        client = site.client(site.user(*statements, name="staff"))
        if login == "restricted key":
            site.user(allow("s3:*"), JOBS, name="owner")
            fields = {"user": "owner", "policy": {"Version": "2012-10-17", "Statement": statements}}
            key = site.admin.ask("POST", "/admin/credentials", fields).body
            client = site.client(Keys(key["access_key"], key["secret_key"]))
        elif login == "single sign-on":
            provider.claims, client = {"policy": "staff"}, Client(site.url)
            with requests.Session() as browser:
                client.csrf = hidden(browser.get(f"{site.url}/login/openid").text)["csrf"]
                client.cookies = browser.cookies.get_dict()

    assert "Rewind to this time" in client.get(at(bucket, "/past", time=then)).text
    for view, fields in (("/fork", {"new_bucket": "trial", "read_only": "1"}), ("/rewind", {"delete": "1"})):
        job, page = run(client, at(bucket, view), time=then, **fields)
        assert ("Skip denied" in page, "/confirm" in page) == (True, False)
        job, _ = run(client, "/bucket-job/preview", id=job, option="skip_denied", on="1")
        run(client, "/bucket-job/confirm", id=job)
    assert site.contents(bucket) == REWOUND
    assert site.contents("trial") == {key: body for key, body in BEFORE.items() if key != "teammate"}
    assert client.get(at("trial", "/content", key="team/changed")).content == b"old"
    assert "/thaw" not in client.get(at("trial")).text
    assert client.post(at("trial", "/fork/thaw")).status_code == 403


@pytest.mark.full
def test_gaps_and_late_replicas_offer_their_options(site, root):
    bucket, target, then = site.bucket(versioned=True), unique("fork"), "2021-01-01T00:00Z"
    assert Sender(site.server, bucket).put(str(uuid.uuid4()), b"replica").status == 200
    page = root.get(at(bucket, "/past", time=then)).text
    assert (names(page), "Trust replica times" in page) == ([], True)
    assert names(root.get(at(bucket, "/past", time=then, trust_replica_times=1)).text) == ["k"]
    job, page = run(root, at(bucket, "/fork"), new_bucket=target, time=then)
    assert re.findall(r"option=(\w+)", page) == ["accept_gaps", "trust_replica_times"]
    job, _ = run(root, "/bucket-job/preview", id=job, option="trust_replica_times", on="1")
    run(root, "/bucket-job/confirm", id=job)
    assert site.contents(target) == {"k": b"replica"}


@pytest.mark.full
def test_pages_have_each_name_once(site, root):
    keys = [f"{n:03}{'/a' * (n % 3 == 0)}" for n in range(PAGE_ROWS + 10)]
    bucket, then = site.bucket(dict.fromkeys(keys, b""), versioned=True), moment()
    for _ in range(2):
        site.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    first, second = map(names, pages(root, bucket, time=then))
    assert (len(first), sorted(first + second)) == (PAGE_ROWS, [key[:3] for key in keys])


@pytest.mark.full
def test_page_says_when_later_versions_exceed_its_limits(start_site):
    site = start_site()
    site.server.terminate()
    filling.fill(site.server.data_dir / "metadata.db", "keys", 0, past.PAGE_READS_MAX * PAGE_ROWS + 50)
    execute(site, "UPDATE versions SET key = 'new/' || substr(key, -10, 6)")
    site.server.start()
    site.s3.put_bucket_versioning(Bucket=filling.BUCKET, VersioningConfiguration={"Status": "Enabled"})
    client, then = site.client(), "2001-01-01T00:00Z"
    assert "May have been empty" in pages(client, filling.BUCKET, time=then)[0]
    first, *_, last = pages(client, filling.BUCKET, prefix="new/", time=then)
    assert ("Nothing so far" in first, "Nothing more" in last) == (True, True)

    execute(site, "UPDATE versions SET key = 'one', version_id = printf('%032x', sequence), is_current = 0")
    site.s3.put_object(Bucket=filling.BUCKET, Key="one")
    assert "Too many later versions" in pages(client, filling.BUCKET, time=then)[0]
