"""Routes requests for S3 Control, AWS's API for managing S3 resources. Bucket tags and batch jobs exist.

AWS serves S3 Control on a separate endpoint. This server uses the S3 endpoint, and `target.is_control` distinguishes
the two APIs. The operations are ordinary views, but they have their own router because their paths look like object
keys. Source: specs/tagging.md; specs/batch-jobs.md; "Amazon S3 Control", AWS S3 API reference.
"""

from __future__ import annotations

import re

from bleepstore.core.mode import Effect
from bleepstore.domain.errors import InvalidRequest, S3Error, S3NotImplemented
from bleepstore.domain.names import HOST_ID, shown
from bleepstore.s3.request import S3Request, S3Response, Target
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Level, Needs, Rule
from bleepstore.s3.routing.target import CONTROL_PREFIX, decode, parse_query
from bleepstore.s3.views.buckets import resource_tags
from bleepstore.s3.xml import control

_TAGS = f"{CONTROL_PREFIX}tags/"
_JOBS = f"{CONTROL_PREFIX}jobs"
_ARN = re.compile(r"arn:[^:]+:(?:s3|s3express):[^:]*:[^:]*:.+")
_BUCKET_ARN = re.compile(r"arn:[^:]+:s3:::([^:/]+)")
_TAGS_ROUTER = Router(lambda name: [rule for rule in resource_tags.bp.rules if rule.selector == name])


def route(incoming: Incoming) -> Routed:
    """Route an S3 Control request. A bucket's name is taken from the ARN in the path. Raises: InvalidURI.

    A request that matches no operation is routed to a view that raises an error. Views run after authentication, so
    unauthenticated callers never see that error.
    """
    method = incoming.method
    raw_path, _, raw_query = incoming.raw_target.partition("?")
    path, query = decode(raw_path), parse_query(raw_query)
    target = Target(raw_path, raw_query, None, None)
    try:
        if path.startswith(_JOBS):
            from bleepstore.s3.batch import views  # imported lazily: most servers have no jobs

            return Routed(target, query, views.match(method, raw_path))
        target = target._replace(bucket=_bucket_in(path))
        return Routed(target, query, _TAGS_ROUTER.match(method, target, query, incoming.headers))
    except S3Error as error:
        return Routed(target._replace(bucket=None), query, _rejecting_rule(method, error))


def rejection(error: S3Error, incoming: Incoming, request_id: str) -> S3Response:
    headers = [*error.headers, ("Content-Type", "application/xml")]
    if incoming.method == "HEAD":
        return S3Response(error.status, headers)
    return S3Response(error.status, headers, control.error(error, request_id=request_id, host_id=HOST_ID))


def _bucket_in(path: str) -> str:
    """Return the bucket name from the ARN in a path. Raises: InvalidRequest (not an ARN), S3NotImplemented."""
    if not path.startswith(_TAGS):
        raise S3NotImplemented("Only the operations of S3 Control on bucket tags and batch jobs are implemented.")
    arn = path[len(_TAGS) :]
    bucket = _BUCKET_ARN.fullmatch(arn)
    if bucket is not None:
        return bucket[1]
    if _ARN.fullmatch(arn):
        raise S3NotImplemented("Only buckets can be tagged through S3 Control. A bucket's ARN is arn:aws:s3:::BUCKET.")
    raise InvalidRequest(f"{shown(arn)} is not the ARN of a bucket, which is arn:aws:s3:::BUCKET.")


def _rejecting_rule(method: str, error: S3Error) -> Rule:
    def reject(_: S3Request) -> S3Response:
        raise error

    return Rule(
        operation="Unknown",
        method=method,
        level=Level.SERVICE,
        action="s3:ListAllMyBuckets",
        effect=Effect.NONE,
        view=reject,
        needs=Needs.NOTHING,
    )
