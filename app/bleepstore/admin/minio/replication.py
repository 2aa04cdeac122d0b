"""The operations on remote targets, which `mc replicate` uses."""

from __future__ import annotations

from bleepstore.admin.minio.call import BadRequest, Call, Fields, NoSuchOperation, json_response, no_content
from bleepstore.core import lookup
from bleepstore.replication import status, targets
from bleepstore.s3.request import S3Response


def put(call: Call) -> S3Response:
    """Register a target, or with `update=true` replace the one that the body's ARN names. Respond with the ARN."""
    store, bucket, fields = call.request.store, call.need("bucket"), call.sealed_fields()
    credentials = fields.values.get("credentials")
    if fields.text("type") != "replication" or not isinstance(credentials, dict):
        raise BadRequest("A remote target needs the type replication, and credentials.")
    if fields.values.get("replicationSync") or fields.number("bandwidthlimit") or fields.text("path") == "off":
        raise NoSuchOperation("Replication has neither a synchronous mode, a bandwidth limit nor virtual hosts.")
    if call.get("proxy") == "true" and not fields.values.get("disableProxy"):
        raise NoSuchOperation("BleepStore does not proxy reads to a remote target.")
    fields.refuse("storageclass", "insecureTLS", "edge", "edgeSyncBeforeExpiry")
    keys = Fields(credentials)
    keys.refuse("sessionToken")
    endpoint = f"{'https' if fields.values.get('secure') else 'http'}://{fields.text('endpoint')}"
    new = targets.Target(endpoint, fields.text("targetbucket"), fields.text("region"), keys.text("accessKey"))
    if call.get("update") == "true":
        old = targets.find(lookup.bucket(store, bucket), fields.text("arn"))
        if not keys.text("secretKey"):
            if call.get("creds") == "true":
                raise BadRequest("A new address or access key needs the secret key too.")
            return json_response(old.arn)  # only options that have no effect here have changed
        if new.bucket != old.bucket:
            raise BadRequest("A target's bucket cannot change. Add a rule for the new bucket instead.")
        new = new._replace(id=old.id)
    return json_response(targets.register(store, bucket, new, keys.text("secretKey")).arn)


def list_all(call: Call) -> S3Response:
    store = call.request.store
    bucket = lookup.bucket(store, call.need("bucket"))
    offline = status.offline(store, bucket)
    return json_response(
        [
            {
                "sourcebucket": bucket.name,
                "endpoint": target.endpoint.partition("://")[2],
                "secure": target.endpoint.startswith("https:"),
                "credentials": {"accessKey": target.access_key},
                "targetbucket": target.bucket,
                "region": target.region,
                "arn": target.arn,
                "type": "replication",
                "path": "on",
                "api": "s3v4",
                "disableProxy": True,
                "isOnline": target.id not in offline,
            }
            for target in targets.of_bucket(bucket).values()
            if call.get("type") in ("", "replication")
        ]
    )


def remove(call: Call) -> S3Response:
    targets.remove(call.request.store, call.need("bucket"), call.need("arn"))
    return no_content()
