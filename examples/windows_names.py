"""An extension that keeps names which Windows cannot store out of the buckets. See docs/connect/extending.md.

bleepstore serve --server.extension examples/windows_names.py
"""

import re

from flask import Blueprint, Flask, request

from bleepstore.domain.errors import InvalidArgument

FORBIDDEN = re.compile(r'[<>:"\\|?*]|[ .](/|$)')
UNPACK = "x-amz-meta-snowball-auto-extract"
CREATES_OBJECT = {
    "object.PutObject",
    "copy.CopyObject",
    "multipart.CreateMultipartUpload",
    "post_object.PostObject",
    "rename.RenameObject",
}

names = Blueprint("names", __name__, url_prefix="/_names")


@names.get("/check")
def check() -> dict[str, bool]:
    return {"allowed": not FORBIDDEN.search(request.args["key"])}


def reject_forbidden_names() -> None:
    if request.endpoint not in CREATES_OBJECT:
        return
    if UNPACK in request.headers or UNPACK in map(str.lower, request.args):
        raise InvalidArgument("The names in an archive cannot be checked. Upload its files one by one.")
    if FORBIDDEN.search(request.view_args["key"]):
        raise InvalidArgument(f"Windows cannot store a file with this name, {request.caller.name}.")


def init_app(app: Flask) -> None:
    app.register_blueprint(names)
    for endpoint in CREATES_OBJECT:
        app.blueprints[endpoint.partition(".")[0]].after_auth(reject_forbidden_names)
