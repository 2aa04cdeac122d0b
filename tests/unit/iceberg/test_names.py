"""Names and locations as keys."""

from hypothesis import given, strategies as st

from bleepstore.iceberg import names
from tests.support.cases import for_each


@given(
    st.text("aZ09_-.~2F/%+:?#*$ \n\x7f\x85é\uffff🧊", min_size=1, max_size=40).filter(lambda it: it not in (".", ".."))
)
def test_a_name_is_one_part_of_a_key_and_can_be_read_back(name):
    part = names.path_of((name,))
    assert names.name_in(part) == name
    assert set(part).isdisjoint("/%+:?#*$ ")
    assert not part.startswith(".")


def test_the_keys_of_names_are_a_stored_format():
    name = names.Name((".iceberg", "données 2/3"), "a.b~c_d-e")
    assert name.key == ".iceberg/~2Eiceberg/données~202~2F3/a.b~7Ec_d-e"


@for_each("part", [".DS_Store", "a b", "~2f", "~41", "~", "~00", "~FF", ""])
def test_a_key_that_the_catalogue_would_not_write_is_no_name(part):
    assert names.name_in(part) is None


@for_each("uri", ["s3://lake", "s3://lake/", "s3://lake2/a", "gs://lake/a", "/a", "s3://lake//a", "s3://lake/a/../b"])
def test_only_a_plain_path_in_the_bucket_is_a_key(uri):
    assert names.key_in("lake", uri) is None
    assert names.key_in("lake", "s3a://lake/a/b/") == "a/b"
