"""The XML fragments that define a batch job, and the keys that it works on."""

from __future__ import annotations

import hashlib

from tests.unit.core.world import BUCKET

ARN = f"arn:aws:s3:::{BUCKET}"
KEYS = [f"in/{number}" for number in range(5)]
TAG = "<S3PutObjectTagging><TagSet><member><Key>a</Key><Value/></member></TagSet></S3PutObjectTagging>"
COPY_IN_PLACE = (
    f"<S3PutObjectCopy><TargetResource>{ARN}</TargetResource><StorageClass>STANDARD_IA</StorageClass></S3PutObjectCopy>"
)
LISTED = "".join(f"{BUCKET},{key}\n" for key in [*KEYS, "absent"]).encode()
MANIFEST = (
    f"<Manifest><Spec><Format>S3BatchOperations_CSV_20180820</Format></Spec><Location><ObjectArn>{ARN}/list</ObjectArn>"
    f"<ETag>{hashlib.md5(LISTED, usedforsecurity=False).hexdigest()}</ETag></Location></Manifest>"
)
GENERATOR = (
    f"<ManifestGenerator><S3JobManifestGenerator><SourceBucket>{ARN}</SourceBucket><Filter><KeyNameConstraint>"
    "<MatchAnyPrefix><member>in/</member></MatchAnyPrefix></KeyNameConstraint></Filter></S3JobManifestGenerator>"
    "</ManifestGenerator>"
)
