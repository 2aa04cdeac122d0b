"""The sizes of folders, and the order that they give."""

from __future__ import annotations

import html
import re

import pytest

from tests.api.console.site import at, names
from tests.api.s3.find.asking import start_upload

pytestmark = pytest.mark.full


def test_a_button_adds_the_sizes_of_folders_and_sorts_by_them(visit):
    tab, _ = visit(
        {"team/small/a": bytes(5), "team/large/a": bytes(300), "team/large/b/c": bytes(400), "team/file": bytes(60)}
    )
    tab.press("Show sizes", "link")
    tab.see("In total: 765 B in 4 objects")
    assert tab.names() == ["large", "file", "small"]
    tab.press("Hide sizes", "link")
    tab.see("Show sizes")


def test_sizes_order_all_pages_and_show_old_versions_and_uploads_apart(site, root):
    sizes = {f"{number:03}": number * 37 % 105 + 1 for number in range(105)}
    bucket = site.bucket({f"{name}/deep/k": bytes(size) for name, size in sizes.items()}, versioned=True)
    site.s3.put_object(Bucket=bucket, Key="000/deep/k", Body=b"x")
    start_upload(site.s3, bucket, "000/big", 900)
    first = root.get(at(bucket, sort="-size", sizes=1)).text
    second = root.get(at(bucket) + html.unescape(re.findall(r'href="\?(.*?)">Next page', first)[0])).text
    assert names(first + second) == sorted(sizes, key=sizes.get, reverse=True)
    assert ">1 object, plus 1 B in 1 old version, plus 900 B in 1 unfinished upload<" in second


def test_a_visitor_who_may_list_only_folder_by_folder_gets_no_sizes(site):
    bucket = site.bucket({"a/b/c": bytes(777)})
    condition = {"StringEquals": {"s3:delimiter": "/"}}
    user = site.user({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "*", "Condition": condition})
    page = site.client(user).get(at(bucket, sort="-size", sizes=1)).text
    assert (names(page), "sizes cannot be shown" in page, "777 B" in page) == (["a"], True, False)
