"""The default HTML error page, for websites without an error document of their own."""

from __future__ import annotations

from html import escape
from http import HTTPStatus

from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import shown

TEXT_MAX_CHARS = 1_024

_PAGE = """\
<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>
body {{ font: 1rem/1.5 system-ui, sans-serif; max-width: 40rem; margin: 4rem auto; padding: 0 1rem }}
dt {{ font-weight: 600 }}
dd {{ margin: 0 0 .5rem; overflow-wrap: anywhere }}
@media (prefers-color-scheme: dark) {{ body {{ color: #eee; background: #111 }} }}
</style>
</head>
<body>
<h1>{title}</h1>
<p>{message}</p>
<dl>
{details}
</dl>
</body>
</html>
"""


def error_page(error: S3Error, request_id: str) -> bytes:
    details = {"Code": error.code, **error.fields, "RequestId": request_id}
    return _PAGE.format(
        title=f"{error.status} {HTTPStatus(error.status).phrase}",
        message=escape(error.message),
        details="\n".join(
            f"<dt>{name}</dt><dd>{escape(shown(value, TEXT_MAX_CHARS))}</dd>" for name, value in details.items()
        ),
    ).encode()
