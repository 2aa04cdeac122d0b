"""Visits every page of a sample store. `python -m tests.api.console.tour DIRECTORY [PAGE …]` saves screenshots of them."""

from __future__ import annotations

import json
import sys
import tempfile
from contextlib import contextmanager
from itertools import product
from pathlib import Path

from bleepstore.console.forms import fingerprint
from tests.api.console.browser import Tab, launched
from tests.api.console.catalog import Lake
from tests.api.console.history import damaged, delete, remove_by_force, run, unfinished_fork, with_trash
from tests.api.console.site import ROOT, ConsoleServer, at, in_folder, settings
from tests.support.bucket_jobs import BucketJobs
from tests.support.jobs import Jobs, rows
from tests.support.origins import Attached, with_origins, write_files
from tests.support.servers import RunningServer
from tests.support.webhooks import Receiver

LOOKS = tuple(product((1280, 390), ("light", "dark")))
BUCKET = "research"
PICTURE = (
    '<svg xmlns="http://www.w3.org/2000/svg" width="900" height="560" viewBox="0 0 90 56"><path d="M0 0h90v56H0" fill="#fde3c8"/>'
    '<circle cx="62" cy="20" r="8" fill="#f59e6b"/><path d="M0 56V38l22-20 24 22 14-10 30 18v8" fill="#7c83c4"/>'
    '<path d="M0 56v-8l34-12 56 20" fill="#454b8c"/></svg>'
)
READINGS = "station,day,temperature,rain_mm\n" + "".join(
    f"{('ridge', 'valley', 'lake')[day % 3]},2026-03-{day:02},{day * 37 % 140 / 10},{day * 7 % 23}\n"
    for day in range(1, 32)
)


def _object(name):
    return at(BUCKET, "/object", key=f"weather/{name}")


def _select(tab):
    tab.press("Select raw", "checkbox")
    tab.press("Select report.pdf", "checkbox")


def _upload(tab):
    tab.upload([{"name": name, "mimeType": "text/plain", "buffer": b"new"} for name in ("README.md", "readings.csv")])
    tab.see("Uploaded: 0 of 2")


def _job(title):
    return "/bucket-jobs", lambda tab: tab.press(title, "link"), lambda tab: tab.see("Details")


PREVIEW = _job("Rewind shared/team/")
PAST = (*PREVIEW, lambda tab: tab.page.click("#as-of"), lambda tab: tab.see("This is the folder"))
FOLDER = at(BUCKET, prefix="weather/")
# The path of each page, and what to do there.
PAGES = {
    "login": ("/login",),
    "buckets": ("/",),
    "new-bucket": ("/", lambda tab: tab.press("Create bucket")),
    "folder": (FOLDER, _select),
    "delete": (FOLDER, _select, lambda tab: tab.press("Delete"), lambda tab: tab.see("This affects")),
    "public-folders": (at("website"),),
    "public-rows": (at("website", "/settings/access"),),
    "share-folder": (
        at("website", prefix="press/logos/"),
        lambda tab: tab.press("Share"),
        lambda tab: tab.press("Let them list the names too", "checkbox"),
        lambda tab: tab.press("Make public"),
        lambda tab: tab.see("can still be listed"),
    ),
    "listed-folder": (
        at("website", prefix="manual/v1/"),
        lambda tab: tab.submit("Share", {}, "Make public", "Download everything"),
    ),
    "publish": (
        at("website"),
        lambda tab: tab.press("Select drafts", "checkbox"),
        lambda tab: tab.submit("Move", {"To folder": "press"}, "Move", "This makes objects public"),
    ),
    "merge": (
        at("website"),
        lambda tab: tab.press("Select drafts", "checkbox"),
        lambda tab: tab.submit("Rename", {"New name": "manual"}, "Rename", "already exists"),
    ),
    "sizes": (f"{FOLDER}&sizes=1&sort=-size",),
    "deleted": (f"{FOLDER}&deleted=1", lambda tab: tab.press("Select drafts", "checkbox")),
    "undelete": (f"{FOLDER}&deleted=1", lambda tab: tab.press("Undelete drafts"), lambda tab: tab.see("This affects")),
    "public-object": (at("website", "/object", key="index.html"),),
    "upload": (FOLDER, _upload),
    "sorted": (f"{FOLDER}&sort=-size",),
    "unsorted": (f"{FOLDER}&unsorted=1",),
    "empty": (at("uploads"),),
    "search": (at(BUCKET, "/search", name="*.csv"),),
    "image": (_object("ridge.svg"),),
    "table": (_object("readings.csv"),),
    "markdown": (_object("README.md"),),
    "json": (_object("stations.json"),),
    "locked": (at("backups", "/object", key="database.dump"),),
    "tags": (_object("readings.csv"), lambda tab: tab.press("Edit tags")),
    "share": (_object("ridge.svg"), lambda tab: tab.submit("Share", {}, "Create link", "Anyone with this link")),
    "settings": (at(BUCKET, "/settings"),),
    "bucket-tags": (at(BUCKET, "/settings"), lambda tab: tab.press("Edit")),
    "cors-rule": (at(BUCKET, "/settings/web"), lambda tab: tab.press("Edit")),
    **{
        name: (at(BUCKET, f"/settings/{name}"),)
        for name in ("access", "web", "lifecycle", "notifications", "replication")
    },
    "forecast": (
        at(BUCKET, "/settings/lifecycle"),
        lambda tab: tab.submit(
            "Add rule", {"Name": "raw data", "Prefix": "weather/raw/", "Objects": "30"}, "Preview", "Due at once"
        ),
    ),
    **{
        name: (f"/{name}",)
        for name in ("connect", "users", "groups", "roles", "keys", "policies", "jobs", "audit", "configuration")
    },
    "origins": ("/origins",),
    "attach": ("/origins", lambda tab: tab.press("Attach origin")),
    "origin": (at("scans", "/origin"),),
    "take-over": (at("scans", "/origin"), lambda tab: tab.press("Take over")),
    "failing-origin": (at("archive", "/origin"),),
    "following": (at("scans"),),
    "indexing": (at("archive"),),
    "past": PAST,
    "past-object": (*PAST, lambda tab: tab.press("changed", "link"), lambda tab: tab.see("This is the object")),
    "rewind": (*PAST, lambda tab: tab.press("Rewind to this time")),
    "rewind-preview": PREVIEW,
    "blocked-rewind": _job("Rewind research"),
    "rewound": _job("Rewind shared/team/sub/"),
    "fork": (*PAST, lambda tab: tab.press("Fork")),
    "forked": _job("Fork research as run-42"),
    "failed-fork": _job("Fork research as trial"),
    "frozen": (at("run-42", prefix="weather/"),),
    "unfinished": (at("trial"),),
    "trash-settings": (at("photos", "/settings/trash"),),
    "trash-off": (at(BUCKET, "/settings/trash"),),
    "trash-origin": (at("scans", "/settings/trash"),),
    "trash": (at("photos", "/trash"),),
    "empty-trash": (at(BUCKET, "/trash"),),
    "deleted-bucket": (at("old-site", "/trash", prefix="team/", since="1h"),),
    "emptying": (
        at("photos", "/trash", since="1h"),
        lambda tab: tab.press("Empty"),
        lambda tab: tab.see("This deletes"),
    ),
    "restore": (at("photos", "/trash"), lambda tab: tab.press("Restore")),
    "restore-preview": _job("Restore photos"),
    "bucket-restore": _job("Restore old-site"),
    "past-by-trash": (at("photos", "/past", time="1s"),),
    "lake": (at("lake"),),
    "breaks-tables": (
        at("lake"),
        lambda tab: tab.press("Select sales", "checkbox"),
        lambda tab: tab.submit("Delete", {}, "Delete", "This can break"),
    ),
    "namespaces": (at("lake", "/tables"),),
    "namespace": (at("lake", "/tables", path="sales/"),),
    "iceberg-table": (at("lake", "/table", path="sales/orders"),),
    "iceberg-view": (at("lake", "/table", path="sales/abroad"),),
    "dangerous-rule": (
        at("lake", "/settings/lifecycle"),
        lambda tab: tab.submit("Add rule", {"Name": "all", "Objects": "30"}, "Preview", "Due at once"),
    ),
    "bucket-jobs": ("/bucket-jobs",),
    "user": ("/user?name=weather-app",),
    "group": ("/group?name=analysts",),
    "new-key": ("/keys/new",),
    "created-key": ("/keys/new?user=weather-app", lambda tab: tab.press("Create key")),
    "policy": ("/policy?name=weather-app",),
    "new-policy": ("/policies/new",),
    "check": (f"/check?user=weather-app&path={BUCKET}/weather/readings.csv",),
    "overview": ("/overview", lambda tab: tab.page.locator(".chart rect").first.wait_for()),
    "error": (at("no-such-bucket"),),
}


@contextmanager
def sample_site(folder: Path):
    nas = write_files(folder / "nas", {"2025/ridge.svg": PICTURE.encode(), "index.csv": READINGS.encode()})
    (nas / "latest").symlink_to("2025")
    origins = with_origins(nas=nas, usb=folder / "unmounted")
    with Receiver() as webhook:
        server = RunningServer(folder / "data", environ=origins | settings(folder, webhook.url))
        try:
            yield _filled(ConsoleServer(server.start()))
        finally:
            server.kill9()


def looks_of(tab: Tab, name: str):
    """Open a page, and yield a name for each width and theme while the page has them."""
    path, *steps = PAGES[name]
    assert tab.page.goto(tab.url + path).ok == (name != "error")
    tab.settle()
    for step in steps:
        step(tab)
    for width, theme in LOOKS:
        tab.page.set_viewport_size({"width": width, "height": 800})
        tab.page.emulate_media(color_scheme=theme)
        yield f"{name}-{width}-{theme}"
    tab.page.set_viewport_size({"width": LOOKS[0][0], "height": 800})


def _filled(site: ConsoleServer) -> ConsoleServer:
    objects = {
        "README.md": "# Weather stations\n\nDaily readings from **three** stations.\n\n## Files\n\n* `readings.csv`: one row a day\n* `raw/`: what the sensors sent\n",
        "readings.csv": READINGS[:400],
        "report.pdf": bytes(2_400_000),
        "ridge.svg": PICTURE,
        "stations.json": json.dumps([{"name": "ridge", "height_m": 2140}, {"name": "valley", "height_m": 610}]),
        "storm.mp4": bytes(18_000_000),
        "models/forecast.onnx": bytes(5_000_000),
        **{f"raw/2026-0{month}.csv": READINGS * 40 * month for month in range(1, 5)},
    }
    site.bucket({f"weather/{key}": body for key, body in objects.items()}, name=BUCKET, versioned=True)
    for key in ("weather/drafts/plan.md", "weather/notes.txt"):
        site.s3.put_object(Bucket=BUCKET, Key=key, Body=READINGS)
        site.s3.delete_object(Bucket=BUCKET, Key=key)
    described = {
        "Tagging": "project=climate&reviewed=yes",
        "Metadata": {"source": "sensors"},
        "ContentType": "text/csv",
    }
    site.s3.put_object(Bucket=BUCKET, Key="weather/readings.csv", Body=READINGS, **described)
    site.bucket({"database.dump": bytes(9_000_000)}, name="backups", ObjectLockEnabledForBucket=True)
    site.bucket(name="uploads")
    Attached(site.server, "scans").attach("nas")
    failing = Attached(site.server, "archive")
    failing.call("PUT", origin="usb")
    failing.wait_for(lambda status: status["scan_error"])
    site.user(*in_folder(BUCKET, "weather/"), name="weather-app")
    rule = {
        "ID": "old versions",
        "Status": "Enabled",
        "Filter": {},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 90},
    }
    site.s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [rule]})
    Jobs(site.server, "reports").run({"S3DeleteObjectTagging": {}}, rows(BUCKET, ["weather/storm.mp4"]))
    _add_history(site)
    _add_trashes(site)
    _add_tables(site)
    client = site.client()
    site.bucket(dict.fromkeys(("drafts/a", "manual/v1/a", "press/logos/a", "robots.txt"), b""), name="website")
    site.s3.put_object(Bucket="website", Key="index.html", ACL="public-read")
    for prefix in ("manual/v1/", "press/", "press/logos/"):
        assert client.post(at("website", "/share/folder"), prefix=prefix, listed="1").ok
    for path, fields in {
        "/groups": {"name": "analysts"},
        "/group/members/add": {"group": "analysts", "user": "weather-app"},
        at(BUCKET, "/share/folder"): {"prefix": "published/"},
        at(BUCKET, "/settings/tags"): {"name": "team", "value": "climate", "seen": fingerprint({})},
        at(BUCKET, "/settings/cors"): {"origins": "https://app.example.com", "method": "GET"},
        at(BUCKET, "/settings/notifications"): {"target": "arn:minio:sqs::hook:webhook", "event": "s3:ObjectCreated:*"},
        at(BUCKET, "/settings/replication"): {
            "destination_bucket": "backups",
            "prefix": "weather/raw/",
            "existing": "1",
        },
    }.items():
        response = client.post(path, **fields)
        assert response.ok, response.text
    return site


def _add_history(site: ConsoleServer) -> None:
    jobs, (bucket, then) = BucketJobs(site.server), damaged(site, name="shared")
    jobs.rewind(bucket, then, prefix="team/", dry_run=True)
    jobs.rewind(bucket, then, prefix="team/sub/")
    jobs.rewind(BUCKET, "100d", dry_run=True, delete=True)
    jobs.fork(BUCKET, "run-42", read_only=True)
    unfinished_fork(site, BUCKET, "trial")


def _add_trashes(site: ConsoleServer) -> None:
    keys = ["2026/alps/ridge.svg", "2026/alps/the-lake-at-dawn-seen-from-the-northern-ridge.svg", "2026/city.svg"]
    delete(site, with_trash(site, dict.fromkeys([*keys, "index.csv"], PICTURE), name="photos"), keys)
    site.s3.put_object(Bucket="photos", Key="index.csv", Body=READINGS)
    remove_by_force(site, with_trash(site, name="old-site"))
    for bucket in ("photos", "old-site"):
        run(site.client(), at(bucket, "/trash/restore"))


def _add_tables(site: ConsoleServer) -> None:
    lake = Lake(site, "sales", "sales.north", name="lake")
    lake.table("sales.orders", 3, properties={"write.parquet.compression-codec": "zstd"})
    lake.view("sales.abroad")
    lake.set_rules(tidy={"Filter": {"Prefix": "sales/orders"}})


def main(directory: str, *names: str) -> None:
    with tempfile.TemporaryDirectory() as folder, sample_site(Path(folder)) as site, launched() as browser:
        tab = Tab(browser, site.url).log_in(ROOT)
        for name in names or PAGES:
            for look in looks_of(tab, name):
                tab.page.screenshot(path=Path(directory) / f"{look}.png")


if __name__ == "__main__":
    main(*sys.argv[1:])
