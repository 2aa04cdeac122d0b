"""A running server with a console, and a client that uses the console without a browser."""

from __future__ import annotations

import html
import json
import re
import secrets
from functools import cached_property
from pathlib import Path
from urllib.parse import quote, urlencode

import requests

from tests.api.admin.api import Admin, Keys
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import PATIENCE_S

ROOT = Keys(ACCESS_KEY, SECRET_KEY)
TOKEN = "token-of-the-operator-0123456789"


def settings(folder: Path, webhook_url: str = "") -> dict[str, str]:
    """Return the variables of a server with a console, the admin API, an audit log and a master key."""
    targets = [{"name": "hook", "type": "webhook", "url": webhook_url}] if webhook_url else []
    return {
        "BLEEPSTORE_SERVER_CONSOLE_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN,
        "BLEEPSTORE_OBSERVABILITY_AUDIT_FILE": str(folder / "audit.log"),
        "BLEEPSTORE_ENCRYPTION_KEYS": "main:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
        "BLEEPSTORE_NOTIFICATIONS_TARGETS": json.dumps(targets),
    }


def unique(start: str) -> str:
    return f"{start}-{secrets.token_hex(4)}"


def at(bucket: str, page: str = "", **query: object) -> str:
    """Return the path of one of a bucket's pages."""
    return f"/buckets/{bucket}{page}?{urlencode(query)}"


def in_folder(bucket: str, prefix: str, actions: str | list[str] = "s3:*") -> list[dict]:
    """Return the statements for a user who has one folder, and may list neither the buckets nor that bucket's top."""
    arn, below = f"arn:aws:s3:::{bucket}", {"StringLike": {"s3:prefix": f"{prefix}*"}}
    return [
        {"Effect": "Allow", "Action": actions, "Resource": f"{arn}/{prefix}*"},
        {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:ListBucketVersions"], "Resource": arn, "Condition": below},
    ]


class ConsoleServer:
    def __init__(self, server: RunningServer) -> None:
        self.server = server
        self.url = f"http://{server.environ['BLEEPSTORE_SERVER_CONSOLE_BIND']}"
        self.admin = Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)

    @cached_property
    def s3(self):
        return self.server.client()

    def bucket(self, objects=None, *, name="", versioned=False, **options) -> str:
        name = name or unique("bucket")
        self.s3.create_bucket(Bucket=name, **options)
        if versioned:
            self.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        for key, body in (objects or {}).items():
            self.s3.put_object(Bucket=name, Key=key, Body=body)
        return name

    def contents(self, bucket: str) -> dict[str, bytes]:
        keys = [each["Key"] for each in self.s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
        return {key: self.s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}

    def user(self, *statements: dict, name: str = "") -> Keys:
        """Create a user, a policy and an access key that all have the same name."""
        name = name or unique("user")
        if statements:
            self.admin.ask("PUT", f"/admin/policies/{name}", {"Version": "2012-10-17", "Statement": statements})
        assert (
            self.admin.ask("POST", "/admin/users", {"name": name, "policies": [name] * bool(statements)}).status == 201
        )
        return Keys(
            name, self.admin.ask("POST", "/admin/credentials", {"user": name, "access_key": name}).body["secret_key"]
        )

    def client(self, keys: Keys = ROOT) -> Client:
        client = Client(self.url)
        assert client.log_in(keys).status_code == 303
        return client


class Client:
    """Sends the requests that the console's pages would. It does not follow redirects."""

    timeout_s: float | None = PATIENCE_S

    def __init__(self, url: str) -> None:
        self.url, self.cookies, self.csrf = url, {}, ""

    def request(self, method: str, path: str, **options) -> requests.Response:
        response = requests.request(
            method, self.url + path, cookies=self.cookies, allow_redirects=False, timeout=self.timeout_s, **options
        )
        self.cookies |= response.cookies.get_dict()
        return response

    def get(self, path: str, **options) -> requests.Response:
        return self.request("GET", path, **options)

    def post(self, path: str, /, **fields) -> requests.Response:
        return self.request("POST", path, data=fields, headers={"X-CSRF-Token": self.csrf})

    def log_in(self, keys: Keys, **query: str) -> requests.Response:
        form = {**hidden(self.get("/login").text), **keys._asdict()}
        response = self.request("POST", "/login", data=form, params=query)
        if response.status_code == 303:
            self.csrf = hidden(self.get("/connect").text)["csrf"]
        return response

    @property
    def is_logged_in(self) -> bool:
        return {200: True, 302: False}[self.get("/connect").status_code]

    def bulk(self, bucket: str, action: str, *items: str, **fields: str) -> str:
        """Run all steps of an action, and return its last message."""
        while True:
            response = self.post(at(bucket, f"/do/{action}"), item=[quote(each) for each in items], **fields)
            if 'hx-trigger="load"' not in response.text:
                return html.unescape(response.text or json.loads(response.headers["HX-Trigger"])["done"]["message"])
            fields |= hidden(response.text)

    def search(self, bucket: str, **criteria: str) -> list[str]:
        found, paths = [], [at(bucket, "/search/hits", **criteria)]
        while paths:
            response = self.get(html.unescape(paths[0]))
            assert response.status_code == 200, response.text
            found += names(response.text)
            paths = re.findall('hx-get="([^"]*)"', response.text)
        return found


def hidden(page: str) -> dict[str, str]:
    return {
        name: html.unescape(value)
        for name, value in re.findall(r'type="hidden"[^>]* name="(\w+)" value="([^"]*)"', page)
    }


def action_on(page: requests.Response, part: str) -> str:
    """Return the first URL that a page posts to and that contains the regular expression `part`."""
    return html.unescape(re.search(f'hx-post="([^"]*{part}[^"]*)"', page.text)[1])


def names(page: str) -> list[str]:
    """Return the names in a page's tables."""
    return [html.unescape(each) for each in re.findall(r'<a class="name".*?<bdi>(.*?)</bdi>', page, re.DOTALL)]
