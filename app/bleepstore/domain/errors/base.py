"""`S3Error`, and the errors that any operation can raise: malformed requests and server failures."""

from __future__ import annotations

from typing import ClassVar


class S3Error(Exception):
    """The base class of all S3 errors. Every unsuccessful response is raised as one of these exceptions.

    `fields` become elements of the XML error document, in the order given. `headers` are added to the response. They
    carry, for example, the version id of a delete marker, or the object's size in a 416 response.
    """

    code: ClassVar[str] = "InternalError"
    status: ClassVar[int] = 500
    default: ClassVar[str] = "We encountered an internal error. Please try again."

    def __init_subclass__(cls, status: int | None = None) -> None:
        """Give a class that is declared with a `status` its own name as its code. Other classes inherit both."""
        super().__init_subclass__()
        if status is not None:
            cls.code, cls.status = cls.__name__, status

    def __init__(self, message: str | None = None, *, headers: tuple[tuple[str, str], ...] = (), **fields: str) -> None:
        super().__init__(message or self.default)
        self.message = message or self.default
        self.headers = headers
        self.fields = fields


class InternalError(S3Error):
    pass


class BlobMissing(InternalError):
    """The metadata refers to a blob that is missing from storage.

    This is an internal error and never a 404, because the metadata shows that the object exists.
    """


class DamagedData(InternalError):
    """Stored bytes do not match the size or the digest that the metadata has for them."""

    default = "The stored data does not match its checksum."


class OriginIsThisStore(S3Error, status=409):
    default = "A store cannot be its own origin."


class BadDigest(S3Error, status=400):
    default = "The digest you specified did not match what was received."


class BadRequest(S3Error, status=400):
    default = "Bad Request"


class IncompleteBody(S3Error, status=400):
    default = "You did not provide the number of bytes specified by the Content-Length HTTP header."


class InvalidArgument(S3Error, status=400):
    default = "Invalid Argument"

    @classmethod
    def about(cls, name: str, value: str, message: str) -> InvalidArgument:
        """Return an error that names the invalid header, parameter or element, and quotes its value."""
        return cls(message, ArgumentName=name, ArgumentValue=value)


class InvalidDigest(S3Error, status=400):
    default = "The Content-MD5 you specified is not valid."


class InvalidRequest(S3Error, status=400):
    default = "Invalid Request"


class InvalidTag(S3Error, status=400):
    default = "The tag provided was not a valid tag."


class InvalidURI(S3Error, status=400):
    default = "Couldn't parse the specified URI."


class MalformedTrailerError(S3Error, status=400):
    default = "The request contained trailing data that was not valid."


class MalformedXML(S3Error, status=400):
    default = "The XML you provided was not well-formed or did not validate against our published schema."


class MaxMessageLengthExceeded(S3Error, status=400):
    default = "Your request was too big."


class RequestHeaderSectionTooLarge(S3Error, status=400):
    default = "Your request header section exceeds the maximum allowed size."


class RequestTimeout(S3Error, status=400):
    default = "Your socket connection to the server was not read from or written to within the timeout period."


class UnexpectedContent(S3Error, status=400):
    default = "This request does not support content."


class MethodNotAllowed(S3Error, status=405):
    """A 405 response, which must have an `Allow` header (RFC 9110, section 15.5.6).

    If `headers` does not include `Allow`, it is added with an empty value.
    """

    default = "The specified method is not allowed against this resource."

    def __init__(self, message: str | None = None, *, headers: tuple[tuple[str, str], ...] = (), **fields: str) -> None:
        has_allow = any(name == "Allow" for name, _ in headers)
        super().__init__(message, headers=headers if has_allow else (*headers, ("Allow", "")), **fields)


class OperationAborted(S3Error, status=409):
    default = "A conflicting conditional operation is currently in progress against this resource. Try again."


class MissingContentLength(S3Error, status=411):
    default = "You must provide the Content-Length HTTP header."


class S3NotImplemented(S3Error):
    """S3's NotImplemented error, renamed so that it does not shadow the Python built-in."""

    code, status = "NotImplemented", 501
    default = "A header or query you provided requests functionality that is not implemented."


class ServiceUnavailable(S3Error, status=503):
    default = "Service is unable to handle request."


class SlowDown(S3Error, status=503):
    default = "Please reduce your request rate."
