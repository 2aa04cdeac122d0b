"""S3's error codes: one exception class for each, with its HTTP status and default message. Import them from here.

Every layer raises these errors where it detects a problem. Only the outer layers, such as `s3/` and `server/`, turn
them into responses.
Source: "Error responses", AWS S3 API reference, with the corrections recorded in specs/errors.md.
"""

# ruff: noqa: F403 - every class in these modules is public
from bleepstore.domain.errors.access import *
from bleepstore.domain.errors.base import *
from bleepstore.domain.errors.buckets import *
from bleepstore.domain.errors.objects import *
from bleepstore.domain.errors.select import *
