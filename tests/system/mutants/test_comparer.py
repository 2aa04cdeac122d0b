"""Verifies that the comparer of copies reports each way in which two buckets can differ."""

from datetime import UTC, datetime, timedelta

from tests.support.comparer import HISTORY, IDS_AND_TIMES, differences
from tests.support.replication import versioned

UNTIL = datetime.now(UTC) + timedelta(days=1)
CHANGES = {
    "Bytes": {"Body": b"other"},
    "ContentType": {"ContentType": "text/css"},
    "Metadata": {"Metadata": {"a": "b"}},
    "Tags": {"Tagging": "a=b"},
    "LegalHold": {"ObjectLockLegalHoldStatus": "ON"},
    "ObjectLockRetainUntilDate": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": UNTIL},
}


def test_every_kind_of_difference_is_reported(start_server):
    s3 = start_server().client()
    left, right = versioned(s3, locks=True), versioned(s3, locks=True)

    def found(prefix, *ignore):
        return " ".join(differences(s3, left, s3, right, (*IDS_AND_TIMES, *ignore), prefix=prefix))

    for field, change in CHANGES.items():
        for bucket, options in ((left, {}), (right, change), (left, {}), (right, {})):
            s3.put_object(Bucket=bucket, Key=field, **options)
        assert f": {field} is " in found(field)
        assert not found(field, HISTORY)

    s3.put_object(Bucket=right, Key="extra")
    assert "0 versions on the left, and 1 on the right" in found("extra")

    for bucket, calls in ((left, (s3.put_object, s3.delete_object)), (right, (s3.delete_object, s3.put_object))):
        for call in calls:
            call(Bucket=bucket, Key="order")
    assert "IsServed is False and True" in found("order")
