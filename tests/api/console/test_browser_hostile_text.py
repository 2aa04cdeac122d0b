"""Objects never run in the console's origin (S-15), and names, tags and metadata stay text (S-16)."""

from __future__ import annotations

from itertools import product

import pytest

from tests.api.console.history import delete, moment, run, with_trash
from tests.api.console.site import ROOT, at

pytestmark = pytest.mark.full

ESCAPES = ("", '">', "'>", "-->", "</title>", "</textarea>", "</pre>", "</bdi></a>", "{{7*7}}", '" data-injected="')
MARKUP = (
    "<script data-injected>alert(1)</script>",
    "<img data-injected src=x onerror=alert(1)>",
    "<svg data-injected onload=alert(1)>",
    "<a data-injected hx-post=logout hx-trigger=load>",
    "<iframe data-injected src=javascript:alert(1)>",
)
PAYLOADS = ["".join(each) for each in product(ESCAPES, MARKUP)]
# The browser's own parser reads each page. The security policy is no help here, so only escaping can pass.
INJECTED = """async paths => {
    const parsed = async path => new DOMParser().parseFromString(await (await fetch(path)).text(), "text/html");
    const found = [];
    for (const path of paths) if ((await parsed(path)).querySelector("[data-injected]")) found.push(path);
    return found;
}"""


def test_names_metadata_and_content_stay_text(site, new_tab):
    bucket, paths = site.bucket(versioned=True), []
    for text in PAYLOADS:
        site.s3.put_object(
            Bucket=bucket, Key=text, Body=text, Metadata={"note": text}, ContentType=f"text/markdown;{text}"
        )
        paths += [
            at(bucket, "/object", key=text),
            at(bucket, "/preview", key=text),
            at(bucket, prefix=f"{text}/{text}/"),
        ]
    paths += [
        at(bucket),
        "/audit",
        at(bucket, "/search", name=PAYLOADS[6]),
        f"/user?name={PAYLOADS[6]}",
        f"/buckets/{PAYLOADS[6]}",
    ]
    tab = new_tab(site.url).log_in(ROOT, at(bucket, "/search"))
    tab.see("Found 50 of 50")
    assert tab.names() == sorted(PAYLOADS)
    assert tab.page.evaluate(INJECTED, paths) == []

    tab.go(at(bucket))
    tab.submit("New folder", {"Name": MARKUP[1]}, "Create", f"Created the folder {MARKUP[1]}")
    tab.upload({"name": MARKUP[2], "mimeType": "text/plain", "buffer": b""})
    tab.see("Uploaded: 0 of 1")
    tab.press(f"Select {MARKUP[2]}", "checkbox")
    tab.submit("Rename", {"New name": MARKUP[1]}, "Rename", f"{MARKUP[1]} already exists.")
    assert tab.page.locator("[data-injected]").count() == 0
    assert "unsafe" not in tab.page.reload().headers["content-security-policy"]


def test_names_stay_text_in_past_folders_and_jobs(site, root, new_tab):
    texts = [each + MARKUP[1] for each in ESCAPES if "/" not in each]
    prefix = f"{''.join(texts)}/"
    keys = [prefix + each + end for each in texts for end in ("", "/a")]
    bucket, then = site.bucket(dict.fromkeys(keys, b""), versioned=True), moment()
    version = site.s3.head_object(Bucket=bucket, Key=keys[0])["VersionId"]
    site.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    paths = [at(bucket, "/past", prefix=prefix, time=each) for each in (then, *texts)]
    paths += [
        at(bucket, "/object", key=keys[0], version=version, time=then, trust_replica_times=prefix),
        "/bucket-jobs",
    ]
    for each in (prefix, prefix * 2):  # a warning quotes a prefix without keys
        paths.append(f"/bucket-job?id={run(root, at(bucket, '/rewind'), prefix=each, time=then)[0]}")
    tab = new_tab(site.url).log_in(ROOT)
    tab.go(paths[0])
    assert tab.names() == sorted(texts) * 2
    assert tab.page.evaluate(INJECTED, paths) == []


def test_names_stay_text_in_the_trash(site, root, new_tab):
    keys = [f"{each}/{each}" for each in PAYLOADS]
    delete(site, bucket := with_trash(site, dict.fromkeys(keys, b"")), keys)
    paths = [at(bucket, "/trash"), *(at(bucket, "/trash", prefix=each) for each in keys)]
    paths += [f"/bucket-job?id={run(root, at(bucket, '/trash/restore'), prefix=each)[0]}" for each in ("", keys[6])]
    tab = new_tab(site.url).log_in(ROOT)
    assert tab.page.evaluate(INJECTED, paths) == []
    tab.go(at(bucket, "/trash", prefix=keys[6]))
    tab.press("Empty")
    tab.see(f"whose key is {keys[6]}")
    assert tab.page.locator("[data-injected]").count() == 0


def test_object_opened_directly_has_no_origin_and_runs_no_script(site, new_tab):
    picture = '<svg xmlns="http://www.w3.org/2000/svg" onload="this.id = 1"><script>document.documentElement.id = 1</script></svg>'
    bucket, tab = site.bucket({"a.svg": picture, "a.md": picture}), new_tab(site.url).log_in(ROOT)
    for path in (at(bucket, "/content", key="a.svg", inline=1), at(bucket, "/preview", key="a.md")):
        tab.go(path)
        assert tab.page.evaluate("[origin, document.documentElement.id]") == ["null", ""]
    tab.faults.clear()  # the browser reports what it has blocked
