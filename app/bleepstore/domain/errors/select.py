"""The errors of S3 Select. QueryLimitExceeded is our own, and the other codes are AWS's."""

from __future__ import annotations

from bleepstore.domain.errors.base import S3Error


class AmbiguousFieldName(S3Error):
    code, status, default = "AmbiguousFieldName", 400, "A name in the query matches more than one field."


class CastFailed(S3Error):
    code, status, default = "CastFailed", 400, "A value cannot be converted to the required type."


class CSVParsingError(S3Error):
    code, status, default = "CSVParsingError", 400, "The object is not valid CSV."


class EvaluatorInvalidArguments(S3Error):
    code, status, default = "EvaluatorInvalidArguments", 400, "An argument in the SQL expression is not valid."


class EvaluatorInvalidTimestampFormatPattern(S3Error):
    code, status, default = "EvaluatorInvalidTimestampFormatPattern", 400, "The timestamp format pattern is not valid."


class ExpressionTooLong(S3Error):
    code, status, default = "ExpressionTooLong", 400, "The SQL expression is longer than 256 KiB."


class IntegerOverflow(S3Error):
    code, status, default = "IntegerOverflow", 400, "A number is out of range."


class InvalidColumnIndex(S3Error):
    code, status, default = "InvalidColumnIndex", 400, "Column positions start at _1."


class InvalidCompressionFormat(S3Error):
    code, status, default = "InvalidCompressionFormat", 400, "The compression format is not valid."


class InvalidDataType(S3Error):
    code, status, default = "InvalidDataType", 400, "The SQL expression uses an unsuitable data type."


class InvalidExpressionType(S3Error):
    code, status, default = "InvalidExpressionType", 400, "The expression type is not valid."


class InvalidFileHeaderInfo(S3Error):
    code, status, default = "InvalidFileHeaderInfo", 400, "FileHeaderInfo is not valid."


class InvalidJsonType(S3Error):
    code, status, default = "InvalidJsonType", 400, "The JSON type is not valid."


class InvalidKeyPath(S3Error):
    code, status, default = "InvalidKeyPath", 400, "A path in the SQL expression is not valid."


class InvalidQuoteFields(S3Error):
    code, status, default = "InvalidQuoteFields", 400, "QuoteFields is not valid."


class InvalidRequestParameter(S3Error):
    code, status, default = "InvalidRequestParameter", 400, "A parameter of the request is not valid."


class InvalidTextEncoding(S3Error):
    code, status, default = "InvalidTextEncoding", 400, "The object is not encoded in UTF-8."


class JSONParsingError(S3Error):
    code, status, default = "JSONParsingError", 400, "The object is not valid JSON."


class MissingHeaderName(S3Error):
    code, status, default = "MissingHeaderName", 400, "The query names a column that the object does not have."


class MissingRequiredParameter(S3Error):
    code, status, default = "MissingRequiredParameter", 400, "The request lacks a required parameter."


class ObjectSerializationConflict(S3Error):
    code, status, default = "ObjectSerializationConflict", 400, "The request specifies more than one format."


class OverMaxColumn(S3Error):
    code, status, default = "OverMaxColumn", 400, "A record has too many columns."


class OverMaxParquetBlockSize(S3Error):
    code, status, default = "OverMaxParquetBlockSize", 400, "A Parquet row group is too large."


class OverMaxRecordSize(S3Error):
    code, status, default = "OverMaxRecordSize", 400, "A record is longer than 1 MiB."


class ParquetParsingError(S3Error):
    code, status, default = "ParquetParsingError", 400, "The object is not a valid Parquet file."


class ParseUnexpectedToken(S3Error):
    code, status, default = "ParseUnexpectedToken", 400, "The SQL expression has a syntax error."


class QueryLimitExceeded(S3Error):
    code, status, default = "QueryLimitExceeded", 400, "The query needs too much time or memory."


class TruncatedInput(S3Error):
    code, status, default = "TruncatedInput", 400, "The object cannot be decompressed."


class UnsupportedFunction(S3Error):
    code, status, default = "UnsupportedFunction", 400, "The SQL function is not supported."


class UnsupportedScanRangeInput(S3Error):
    code, status, default = "UnsupportedScanRangeInput", 400, "ScanRange is not supported for this type of object."


class UnsupportedSqlStructure(S3Error):
    code, status, default = "UnsupportedSqlStructure", 400, "The SQL construct is not supported."
