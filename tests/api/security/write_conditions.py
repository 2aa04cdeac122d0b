"""The headers, master keys and tags that policy conditions on writes refer to."""

from __future__ import annotations

SSE = "x-amz-server-side-encryption"
EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers"
RETAINED = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z"}
KEYS = "a:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=,b:AQECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="


def tag_set(root, inner, **tags):
    listed = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags.items())
    return f"<{root}><{inner}>{listed}</{inner}></{root}>".encode()
