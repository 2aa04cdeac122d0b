"""Put, Get, List and Delete of inventory, analytics and metrics configurations. Source: specs/reports.md."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from bleepstore.domain.config.reports import CONFIGURATIONS_MAX, DOCUMENT_MAX_BYTES, PAGE_MAX
from tests.api.s3 import raw
from tests.api.s3.naming import refusal
from tests.api.s3.report_files import inventory, put_inventory, put_metrics
from tests.support.servers import RunningServer

TAG = "<Tag><Key>a</Key><Value>b</Value></Tag>"
# Without a filter, a configuration would count its own PUT, and use up one of the shared server's label values.
UNUSED = {"Filter": {"Prefix": "p"}}


@pytest.mark.each_engine
def test_a_configuration_is_replaced_and_deleted_by_its_id_and_kind(s3: Any, bucket: str) -> None:
    put_metrics(s3, bucket, "all")
    s3.put_bucket_analytics_configuration(
        Bucket=bucket, Id="all", AnalyticsConfiguration={"Id": "all", "StorageClassAnalysis": {}}
    )
    put_inventory(s3, bucket, bucket, Id="other", IsEnabled=False)
    put_inventory(s3, bucket, bucket, fields=["Size"], IsEnabled=False)
    put_inventory(s3, bucket, bucket, "Parquet", Prefix="a&b", IsEnabled=False)
    found = s3.get_bucket_inventory_configuration(Bucket=bucket, Id="all")["InventoryConfiguration"]
    assert found == inventory(bucket, "Parquet", Prefix="a&b", IsEnabled=False)

    for _ in range(2):
        s3.delete_bucket_inventory_configuration(Bucket=bucket, Id="all")
    assert refusal(s3.get_bucket_inventory_configuration, Bucket=bucket, Id="all") == (404, "NoSuchConfiguration")
    listed = s3.list_bucket_inventory_configurations(Bucket=bucket)["InventoryConfigurationList"]
    assert [each["Id"] for each in listed] == ["other"]
    assert s3.list_bucket_metrics_configurations(Bucket=bucket)["MetricsConfigurationList"] == [{"Id": "all"}]
    found = s3.get_bucket_analytics_configuration(Bucket=bucket, Id="all")["AnalyticsConfiguration"]
    assert found == {"Id": "all", "StorageClassAnalysis": {}}


@pytest.mark.ci
@pytest.mark.each_engine
def test_concurrent_puts_lose_nothing_and_are_listed_in_pages(s3: Any, bucket: str) -> None:
    ids = [f"{number:03}" for number in range(PAGE_MAX + 2)]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda id_: put_metrics(s3, bucket, id_, **UNUSED), reversed(ids)))
    first = s3.list_bucket_metrics_configurations(Bucket=bucket)
    assert (first["IsTruncated"], len(first["MetricsConfigurationList"])) == (True, PAGE_MAX)
    s3.delete_bucket_metrics_configuration(Bucket=bucket, Id=ids[PAGE_MAX - 1])
    last = s3.list_bucket_metrics_configurations(Bucket=bucket, ContinuationToken=first["NextContinuationToken"])
    assert (last["IsTruncated"], last["ContinuationToken"]) == (False, first["NextContinuationToken"])
    assert [each["Id"] for page in (first, last) for each in page["MetricsConfigurationList"]] == ids
    assert refusal(s3.list_bucket_metrics_configurations, Bucket=bucket, ContinuationToken="é") == (
        400,
        "InvalidArgument",
    )


@pytest.mark.full
def test_inventory_and_analytics_configurations_are_listed_in_pages(s3: Any, bucket: str) -> None:
    ids = [f"{number:03}" for number in range(PAGE_MAX + 1)]
    for id_ in ids:
        put_inventory(s3, bucket, bucket, Id=id_, IsEnabled=False)
        document = {"Id": id_, "StorageClassAnalysis": {}}
        s3.put_bucket_analytics_configuration(Bucket=bucket, Id=id_, AnalyticsConfiguration=document)
    for list_page, member in (
        (s3.list_bucket_inventory_configurations, "InventoryConfigurationList"),
        (s3.list_bucket_analytics_configurations, "AnalyticsConfigurationList"),
    ):
        first = list_page(Bucket=bucket)
        last = list_page(Bucket=bucket, ContinuationToken=first["NextContinuationToken"])
        assert [each["Id"] for page in (first, last) for each in page[member]] == ids


@pytest.mark.ci
@pytest.mark.parametrize(
    ("count", "filter_"),
    [
        pytest.param(DOCUMENT_MAX_BYTES // 1_036, {"Filter": {"Prefix": "p" * 1_000}}, id="bytes"),
        pytest.param(CONFIGURATIONS_MAX, UNUSED, id="count", marks=pytest.mark.full),
    ],
)
def test_at_the_limit_a_configuration_can_be_replaced_but_not_added(
    s3: Any, bucket: str, count: int, filter_: Any
) -> None:
    for number in range(count):
        put_metrics(s3, bucket, f"{number:03}", **filter_)
    assert refusal(put_metrics, s3=s3, bucket=bucket, id_="new", **filter_) == (400, "TooManyConfigurations")
    put_metrics(s3, bucket, "000", Filter={"Prefix": "other"})


@pytest.mark.parametrize(
    ("query", "contents", "code"),
    [
        ("", "<Id>a</Id>", "InvalidArgument"),
        ("&id=b", "<Id>a</Id>", "InvalidArgument"),
        ("&id=a%2Fb", "<Id>a/b</Id>", "InvalidArgument"),
        (f"&id={'a' * 65}", f"<Id>{'a' * 65}</Id>", "InvalidArgument"),
        ("&id=a", "", "MalformedXML"),
        ("&id=a", "<Id>a</Id><Filter/>", "MalformedXML"),
        ("&id=a", f"<Id>a</Id><Filter><Prefix>p</Prefix>{TAG}</Filter>", "MalformedXML"),
        ("&id=a", "<Id>a</Id><Filter><Suffix>p</Suffix></Filter>", "MalformedXML"),
        ("&id=a", f"<Id>a</Id><Filter><And>{TAG}{TAG}</And></Filter>", "InvalidTag"),
        ("&id=a", f"<Id>a</Id><Filter><Prefix>{'p' * 1_025}</Prefix></Filter>", "InvalidArgument"),
    ],
    ids=range(10),
)
def test_a_wrong_id_or_filter_is_rejected(
    server: RunningServer, bucket: str, query: str, contents: str, code: str
) -> None:
    body = f"<MetricsConfiguration>{contents}</MetricsConfiguration>".encode()
    reply = raw.request(server, "PUT", f"/{bucket}?metrics{query}", body)
    assert (reply.status, reply.code) == (400, code)


@pytest.mark.parametrize(
    ("options", "code", "cause"),
    [
        ({"format_": "ORC"}, "NotImplemented", "Use CSV or Parquet"),
        ({"format_": "JSON"}, "MalformedXML", "Format must be"),
        ({"destination": "no-such-bucket"}, "InvalidArgument", "no-such-bucket does not exist"),
        ({"destination": "bucket/prefix"}, "InvalidArgument", "ARN of a bucket"),
        ({"AccountId": "111122223333"}, "InvalidArgument", "belongs to the account"),
        ({"Prefix": "p" * 1_000}, "KeyTooLongError", "too long"),
        ({"Encryption": {"SSES3": {}}}, "NotImplemented", "master key"),
        ({"fields": ["Colour"]}, "MalformedXML", "optional field"),
        ({"fields": ["Size", "Size"]}, "InvalidArgument", "only once"),
        ({"Schedule": {"Frequency": "Hourly"}}, "MalformedXML", "Daily or Weekly"),
    ],
)
def test_an_inventory_that_could_not_be_written_is_rejected_with_the_cause(
    s3: Any, bucket: str, options: dict[str, Any], code: str, cause: str
) -> None:
    with pytest.raises(s3.exceptions.ClientError, match=f"{code}.*{cause}"):
        put_inventory(s3, bucket, **{"destination": bucket, **options})
    assert "InventoryConfigurationList" not in s3.list_bucket_inventory_configurations(Bucket=bucket)
