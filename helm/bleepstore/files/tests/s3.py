"""The checks of `helm test`: put, get, presign and list with boto3, in a bucket that is removed afterwards.

Run as `python s3.py CHECK` in the release's own image. S3_ENDPOINT is the server's URL, and S3_BUCKET is the prefix of
the bucket's name. The AWS_… variables hold the credentials. S3_IS_OPEN is set if the server accepts unsigned requests.
"""

import os
import secrets
import ssl
import sys
import urllib.error
import urllib.request

import boto3
from botocore.config import Config

# An empty object, one that is stored in the metadata, and one that is stored as a blob.
PAYLOADS = (b"", b"small", secrets.token_bytes(1 << 20))
# The files of the client certificate and its key, or nothing.
CLIENT_CERT = tuple(filter(None, map(os.environ.get, ("BLEEPSTORE_CLIENT_CERT_FILE", "BLEEPSTORE_CLIENT_KEY_FILE"))))


def put_get(s3, bucket):
    for number, body in enumerate(PAYLOADS):
        key = f"folder/object {number} ü"
        s3.put_object(Bucket=bucket, Key=key, Body=body, Metadata={"number": str(number)})
        response = s3.get_object(Bucket=bucket, Key=key)
        expect(response["Body"].read() == body, f"{key}: the content differs from the upload")
        expect(response["Metadata"] == {"number": str(number)}, f"{key}: the metadata differs from the upload")


def presign(s3, bucket):
    body = secrets.token_bytes(1000)
    upload = s3.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "signed"}, ExpiresIn=60)
    fetch(urllib.request.Request(upload, data=body, method="PUT"))
    link = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "signed"}, ExpiresIn=60)
    expect(fetch(link) == body, "the content from a presigned URL differs from the upload")
    if "S3_IS_OPEN" in os.environ:
        return
    try:
        fetch(link.partition("?")[0])
    except urllib.error.HTTPError as error:
        expect(error.code == 403, f"an unsigned request returned status {error.code}, expected 403")
    else:
        raise SystemExit("an unsigned request was able to read the object")


def list_keys(s3, bucket):
    wanted = [f"{folder}/{number:02d}" for folder in ("a", "b") for number in range(12)]
    for key in wanted:
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, PaginationConfig={"PageSize": 5})
    found = [each["Key"] for page in pages for each in page["Contents"]]
    expect(found == wanted, f"unexpected keys in the listing: {found}")
    folders = s3.list_objects_v2(Bucket=bucket, Delimiter="/").get("CommonPrefixes", [])
    expect([each["Prefix"] for each in folders] == ["a/", "b/"], f"unexpected common prefixes: {folders}")
    expect(
        bucket in [each["Name"] for each in s3.list_buckets()["Buckets"]], "the bucket is not in the list of buckets"
    )


CHECKS = {"put-get": put_get, "presign": presign, "list": list_keys}


def main():
    check = CHECKS[sys.argv[1]]
    bucket = f"{os.environ['S3_BUCKET']}-{secrets.token_hex(4)}"
    # These checks do not test the certificate, which may be for the public domain and not for the service's name.
    s3 = boto3.client(
        "s3",
        endpoint_url=os.environ["S3_ENDPOINT"],
        verify=False,
        config=Config(signature_version="s3v4", s3={"addressing_style": "path"}, client_cert=CLIENT_CERT or None),
    )
    s3.create_bucket(Bucket=bucket)
    try:
        check(s3, bucket)
    finally:
        remove(s3, bucket)
    print(f"{sys.argv[1]}: passed")


def remove(s3, bucket):
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for each in page.get("Contents", []):
            s3.delete_object(Bucket=bucket, Key=each["Key"])
    s3.delete_bucket(Bucket=bucket)


def fetch(request):
    context = ssl._create_unverified_context()
    if CLIENT_CERT:
        context.load_cert_chain(*CLIENT_CERT)
    with urllib.request.urlopen(request, timeout=30, context=context) as response:
        return response.read()


def expect(condition, message):
    if not condition:
        raise SystemExit(message)


if __name__ == "__main__":
    main()
