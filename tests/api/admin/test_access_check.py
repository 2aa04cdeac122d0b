"""CheckUserAccess agrees with S3, and names the statement that decides."""

from __future__ import annotations

from tests.api.admin.conftest import user_with
from tests.support.jobs import allow, client, policy


def test_check_names_the_deciding_policy(admin, administered, name):
    s3, arn = administered.client(), f"arn:aws:s3:::{name}"
    s3.create_bucket(Bucket=name)
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"{arn}/secret/*"}
    s3.put_bucket_policy(Bucket=name, Policy=policy(denial))
    admin.ask("PUT", f"/admin/policies/{name}", policy(allow("admin:GetUser")).encode())
    keys = user_with(admin, name, "readonly", name)

    def check(query, user=name, **options):
        return admin.ask("GET", f"/admin/users/{user}/access?bucket={name}&{query}", **options).body

    assert (check("key=a")["allowed"], check("key=a")["reason"]) == (True, "It is allowed by the policy readonly.")
    assert check("key=a", "root")["reason"] == "The user owns the bucket."
    assert not check("key=a&action=s3:PutObject")["allowed"]
    denied = check("key=secret/a")
    assert (denied["allowed"], denied["statements"][-1]["statement"]) == (False, denial)
    assert [each["statement"] for each in check("key=secret/a", keys=keys)["statements"]] == [None, None]
    client(administered, "iam").put_user_permissions_boundary(
        UserName=name, PermissionsBoundary="arn:aws:iam::aws:policy/writeonly"
    )
    assert check("key=a")["reason"] == "The user's permissions boundary, writeonly, does not allow it."
