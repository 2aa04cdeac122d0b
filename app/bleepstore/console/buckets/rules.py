"""Reads and writes the XML documents of a bucket's settings.

Forms add, edit or remove one rule and keep the others as they are, so they never drop an option that another client has set.
"""

from __future__ import annotations

from typing import Final

import flask

from bleepstore.console import forms, gateway, xml
from bleepstore.console.errors import Failure
from bleepstore.console.forms import CHANGED, fingerprint
from bleepstore.console.objects.properties import only
from bleepstore.console.pages import done
from bleepstore.s3.views.buckets.lifecycle import SMALL_OBJECTS

bp = flask.Blueprint("rules", __name__)

_ROOTS: Final = {
    "cors": "CORSConfiguration",
    "encryption": "ServerSideEncryptionConfiguration",
    "lifecycle": "LifecycleConfiguration",
    "notification": "NotificationConfiguration",
    "object-lock": "ObjectLockConfiguration",
    "replication": "ReplicationConfiguration",
    "tagging": "Tagging",
    "versioning": "VersioningConfiguration",
    "website": "WebsiteConfiguration",
}


class Setting:
    """One sub-resource of a bucket. Every method raises Failure."""

    def __init__(self, bucket: str, name: str) -> None:
        self._name, self._path = name, gateway.target(bucket, None, {name: ""})
        self._headers: dict[str, str] = {}  # the part of the setting that is not in its document

    def read(self) -> xml.Element:
        """Return the document, which is empty if the bucket does not have this setting."""
        try:
            reply = gateway.s3("GET", self._path)
        except Failure as failure:
            if failure.status != 404 or failure.code == "NoSuchBucket":
                raise
            return xml.build(_ROOTS[self._name])
        self._headers = only(reply.headers, (SMALL_OBJECTS,))
        return reply.document

    def read_unchanged(self) -> xml.Element:
        """Like `read`, but reject a form whose page showed another document."""
        document = self.read()
        forms.require_unchanged(document)
        return document

    def write(self, document: xml.Element) -> None:
        gateway.s3("PUT", self._path, document, self._headers)

    def replace(self, **children: object) -> None:
        self.write(xml.build(_ROOTS[self._name], **children))

    def add(self, rule: xml.Element) -> None:
        document = self.read()
        document.append(rule)
        self.write(document)

    def delete(self) -> None:
        gateway.s3("DELETE", self._path)


def requested_rule(document: xml.Element) -> xml.Element:
    """Return the rule whose fingerprint is in the field `rule`. Raises: Failure if it has changed."""
    rule = next((each for each in document if fingerprint(each) == forms.text("rule")), None)
    if rule is None:
        raise Failure(CHANGED, 409)
    return rule


@bp.post("/settings/<any(cors, lifecycle, notification, replication):name>/remove")
def remove(bucket: str, name: str) -> flask.Response:
    setting = Setting(bucket, name)
    document = setting.read()
    rule = requested_rule(document)
    document.remove(rule)
    if name == "notification" or document.find(rule.tag) is not None:
        setting.write(document)
    else:
        setting.delete()
    return done("Removed the rule.")
