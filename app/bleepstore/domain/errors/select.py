"""The errors of S3 Select. QueryLimitExceeded is our own, and the other codes are AWS's."""

from __future__ import annotations

from bleepstore.domain.errors.base import S3Error


class AmbiguousFieldName(S3Error, status=400):
    default = "A name in the query matches more than one field."


class CastFailed(S3Error, status=400):
    default = "A value cannot be converted to the required type."


class CSVParsingError(S3Error, status=400):
    default = "The object is not valid CSV."


class EvaluatorInvalidArguments(S3Error, status=400):
    default = "An argument in the SQL expression is not valid."


class EvaluatorInvalidTimestampFormatPattern(S3Error, status=400):
    default = "The timestamp format pattern is not valid."


class ExpressionTooLong(S3Error, status=400):
    default = "The SQL expression is longer than 256 KiB."


class IntegerOverflow(S3Error, status=400):
    default = "A number is out of range."


class InvalidColumnIndex(S3Error, status=400):
    default = "Column positions start at _1."


class InvalidCompressionFormat(S3Error, status=400):
    default = "The compression format is not valid."


class InvalidDataType(S3Error, status=400):
    default = "The SQL expression uses an unsuitable data type."


class InvalidExpressionType(S3Error, status=400):
    default = "The expression type is not valid."


class InvalidFileHeaderInfo(S3Error, status=400):
    default = "FileHeaderInfo is not valid."


class InvalidJsonType(S3Error, status=400):
    default = "The JSON type is not valid."


class InvalidKeyPath(S3Error, status=400):
    default = "A path in the SQL expression is not valid."


class InvalidQuoteFields(S3Error, status=400):
    default = "QuoteFields is not valid."


class InvalidRequestParameter(S3Error, status=400):
    default = "A parameter of the request is not valid."


class InvalidTextEncoding(S3Error, status=400):
    default = "The object is not encoded in UTF-8."


class JSONParsingError(S3Error, status=400):
    default = "The object is not valid JSON."


class MissingHeaderName(S3Error, status=400):
    default = "The query names a column that the object does not have."


class MissingRequiredParameter(S3Error, status=400):
    default = "The request lacks a required parameter."


class ObjectSerializationConflict(S3Error, status=400):
    default = "The request specifies more than one format."


class OverMaxColumn(S3Error, status=400):
    default = "A record has too many columns."


class OverMaxParquetBlockSize(S3Error, status=400):
    default = "A Parquet row group is too large."


class OverMaxRecordSize(S3Error, status=400):
    default = "A record is longer than 1 MiB."


class ParquetParsingError(S3Error, status=400):
    default = "The object is not a valid Parquet file."


class ParseUnexpectedToken(S3Error, status=400):
    default = "The SQL expression has a syntax error."


class QueryLimitExceeded(S3Error, status=400):
    default = "The query needs too much time or memory."


class TruncatedInput(S3Error, status=400):
    default = "The object cannot be decompressed."


class UnsupportedFunction(S3Error, status=400):
    default = "The SQL function is not supported."


class UnsupportedScanRangeInput(S3Error, status=400):
    default = "ScanRange is not supported for this type of object."


class UnsupportedSqlStructure(S3Error, status=400):
    default = "The SQL construct is not supported."
