"""S-17: Checks that other origins get no access without a CORS rule, and no credentials through a wildcard rule."""

from __future__ import annotations

from typing import Any

from tests.api.s3 import raw
from tests.api.s3.naming import fresh_name
from tests.api.security.auth_matrix import RULES
from tests.support.servers import RunningServer

FRIEND, STRANGER = "https://friend.example", "https://stranger.example"
ALLOW = "access-control-allow-"
METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"]


def check_origins(server: RunningServer, s3: Any) -> None:
    """Send every operation, and OPTIONS, from two origins to three buckets, and check the CORS headers."""
    expected = {"none": {}, "friend": {FRIEND: (FRIEND, "true")}, "all": dict.fromkeys((FRIEND, STRANGER), ("*", None))}
    for kind, allowed in expected.items():
        bucket = fresh_name(kind)
        s3.create_bucket(Bucket=bucket)
        if kind != "none":
            rule = {"AllowedOrigins": ["*" if kind == "all" else FRIEND], "AllowedMethods": METHODS}
            s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
        for origin in (FRIEND, STRANGER):
            wanted = allowed.get(origin, (None, None))
            # The requests are unsigned, so they change nothing. Error responses have the CORS headers too.
            for method, target in targets(bucket):
                headers = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
                answer = raw.request(server, method, target, headers=headers, is_anonymous=True)
                found = answer.headers.get(f"{ALLOW}origin"), answer.headers.get(f"{ALLOW}credentials")
                assert found == wanted, f"{kind}: {method} {target} of {origin}: {found}"


def targets(bucket: str) -> set[tuple[str, str]]:
    found = {("OPTIONS", f"/{bucket}"), ("OPTIONS", f"/{bucket}/k")}
    for rule in RULES:
        if "<bucket>" in rule.path:
            path = rule.path.replace("<bucket>", bucket).replace("<key:key>", "k")
            found.add((rule.method, f"{path}?{rule.subresource}" if rule.subresource else path))
    return found
