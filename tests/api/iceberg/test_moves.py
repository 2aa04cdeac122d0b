"""A table keeps its location, so it moves to another namespace only if nobody keeps access that they should lose."""

import pytest

from tests.api.admin.callers import allow, deny, done, new_name, text
from tests.support.iceberg import Catalog, ok, refusal

pytestmark = pytest.mark.ci

TLS = {"Condition": {"Bool": {"aws:SecureTransport": "true"}}}
READ = "s3:GetObject"

# Whether the move is refused, and the statements: Allow or Deny, the action, the keys, and any condition.
POLICIES = {
    "only the old namespace": (True, [(allow, READ, "sales/*", {})]),
    "only some files there": (True, [(allow, READ, "sales/*/region=eu/*.orc", {})]),
    "only the table": (True, [(allow, READ, "sales/pay-*", {})]),
    "all but the new namespace": (True, [(allow, "s3:*", "*", {}), (deny, READ, "staff/*", {})]),
    "a conditional Deny there": (True, [(allow, "s3:*", "*", {}), (deny, READ, "staff/*", TLS)]),
    "writing only in the old": (True, [(allow, READ, "*", {}), (allow, "s3:DeleteObject", "sales/*", {})]),
    "the new one on a condition": (True, [(allow, READ, "sales/*", {}), (allow, READ, "staff/*", TLS)]),
    "a variable": (True, [(allow, READ, "${aws:PrincipalTag/team, 'sales'}/*", {})]),
    "both namespaces": (False, [(allow, READ, "sales/*", TLS), (allow, READ, "staff/*", TLS)]),
    "only the new namespace": (False, [(allow, "s3:*", "staff/*", {})]),
    "a home folder": (False, [(allow, "s3:*", "${aws:username}/*", {})]),
    "neither, by a Deny": (False, [(allow, READ, "sales/*", {}), (deny, READ, "sales/pay-*", {})]),
}


@pytest.fixture(scope="module")
def server(shared_server):
    """A move depends on every identity of its server, so no other module may share this one."""
    return shared_server(environ={"BLEEPSTORE_ICEBERG_SESSION_SECONDS": "3599"})


@pytest.fixture(scope="module")
def s3(server):
    return server.client()


@pytest.fixture(autouse=True)
def _tables(catalog):
    catalog.create_namespace("staff")
    catalog.create_table("sales", "pay")


def move(catalog, kind="tables", name="pay", to="staff"):
    ends = {"source": {"namespace": ["sales"], "name": name}, "destination": {"namespace": [to], "name": f"{name}2"}}
    return catalog.send("POST", f"{kind}/rename", ends)


@pytest.mark.parametrize("case", POLICIES)
def test_a_move_is_refused_if_a_user_would_keep_what_the_new_namespace_denies(catalog, root, bucket, keys, case):
    is_refused, statements = POLICIES[case]
    user = root.user(
        *(effect(action, f"arn:aws:s3:::{bucket}/{key}", **more) for effect, action, key, more in statements)
    )
    before, answer = keys(), move(catalog)
    if is_refused:
        assert (refusal(answer)[0], user.name.encode() in answer.body, keys()) == (400, True, before)
    else:
        ok(answer)


@pytest.mark.parametrize("holder", ["group", "role", "bucket policy", "boundary"])
def test_every_holder_of_a_policy_counts(catalog, root, s3, bucket, holder):
    statement, name = allow(READ, f"arn:aws:s3:::{bucket}/sales/*"), new_name()
    if holder == "group":
        done(root.iam("CreateGroup", GroupName=name))
        done(root.iam("PutGroupPolicy", GroupName=name, PolicyName="own", PolicyDocument=text(statement)))
        done(root.iam("AddUserToGroup", GroupName=name, UserName=root.user().name))
    elif holder == "role":
        root.role(statement)
    elif holder == "boundary":
        done(root.iam("CreatePolicy", PolicyName=name, PolicyDocument=text(statement)))
        root.user(allow("s3:*"), PermissionsBoundary=f"arn:aws:iam::000000000000:policy/{name}")
    else:
        s3.delete_public_access_block(Bucket=bucket)
        s3.put_bucket_policy(Bucket=bucket, Policy=text(statement | {"Principal": "*"}))
    assert refusal(move(catalog))[0] == 400


def test_only_root_learns_who_and_views_and_renames_are_not_refused(catalog, root, bucket):
    user, mover = root.user(allow(READ, f"arn:aws:s3:::{bucket}/sales/*")), root.user(allow("s3:*"))
    answer = move(Catalog(root.port, bucket, mover.keys))
    assert (refusal(answer)[0], user.name.encode() in answer.body) == (400, False)
    catalog.create_view("sales", "recent")
    ok(move(catalog, "views", "recent"))
    ok(move(catalog, to="sales"))
