"""At the width of a phone, tables keep what tells their rows apart."""

from __future__ import annotations

import pytest

from tests.api.console.site import ROOT, at, unique

pytestmark = pytest.mark.full


def test_rows_can_be_told_apart_at_both_widths(site, root, new_tab):
    bucket, user, group = site.bucket(), site.user(name=unique("a")).access_key, unique("group")
    fields = {"user": user, "access_key": (key := unique("A")), "expires": "2099-06-15T00:00:00Z"}
    assert site.admin.ask("POST", "/admin/credentials", fields).status == 201
    for path, form in {
        "/groups": {"name": group},
        "/group/members/add": {"group": group, "user": user},
        at(bucket, "/settings/cors"): {"origins": "https://a.test", "method": "GET", "allowed_headers": "x-mine"},
        at(bucket, "/settings/notifications"): {
            "target": "arn:minio:sqs::hook:webhook", "event": "s3:ObjectCreated:*", "suffix": ".jpg",
        },
    }.items():  # fmt: skip
        assert root.post(path, **form).ok
    tab = new_tab(site.url).log_in(ROOT)
    for path, row, texts in (
        ("/keys", key, (user, "Jun 2099")),
        ("/users", user, (group,)),
        (at(bucket, "/settings/web"), "a.test", ("x-mine",)),
        (at(bucket, "/settings/notifications"), "hook", (".jpg",)),
    ):
        tab.go(path)
        for width in (390, 1280):
            tab.page.set_viewport_size({"width": width, "height": 800})
            shown = tab.page.locator("tr", has_text=row).inner_text()
            assert [shown.count(each) for each in texts] == [1] * len(texts), (path, width, shown)
