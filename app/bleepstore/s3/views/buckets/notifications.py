"""Get and PutBucketNotificationConfiguration, and MinIO's ListenBucketNotification and ListenNotification."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.subresources import EVENTS
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.events.notifications import config as notifications
    from bleepstore.s3.views.buckets import listening
else:
    notifications = LazyModule("bleepstore.events.notifications.config")
    listening = LazyModule("bleepstore.s3.views.buckets.listening")

bp = S3Blueprint("notifications")

_LISTENING = ("prefix", "suffix", "ping")


@bp.get("/<bucket>", subresource="notification", action="s3:GetBucketNotification")
def get_bucket_notification_configuration(request: S3Request) -> S3Response:
    return xml_response(xml.notifications.notification_configuration(notifications.configuration(request.bucket)))


@bp.put("/<bucket>", subresource="notification", action="s3:PutBucketNotification")
def put_bucket_notification_configuration(request: S3Request) -> S3Response:
    rules = xml.notifications.read_notification(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    validates = (request.headers.get("x-amz-skip-destination-validation") or "").lower() != "true"
    notifications.put_configuration(request.store, request.bucket, rules, request.request_id, validates=validates)
    return S3Response(200)


@bp.get("/<bucket>", subresource=EVENTS, action="s3:ListenBucketNotification", parameters=_LISTENING)
def listen_bucket_notification(request: S3Request) -> S3Response:
    return listening.respond(request)


@bp.get("/", subresource=EVENTS, action="s3:ListenNotification", parameters=_LISTENING)
def listen_notification(request: S3Request) -> S3Response:
    return listening.respond(request)
