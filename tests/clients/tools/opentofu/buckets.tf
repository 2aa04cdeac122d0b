# Buckets with every setting that the server supports, and objects. `changed` gives most resources other values.

variable "changed" {
  type = bool
}

locals {
  word = var.changed ? "second" : "first"
  days = var.changed ? 9 : 5
  tags = { (local.word) = "x", stage = local.word }
}

# -- A private bucket with versions, locks and encryption

resource "aws_s3_bucket" "vault" {
  bucket              = "vault"
  object_lock_enabled = true
  force_destroy       = true
  tags                = local.tags
}

resource "aws_s3_bucket_versioning" "vault" {
  bucket = aws_s3_bucket.vault.id
  versioning_configuration {
    status     = "Enabled"
    mfa_delete = "Disabled"
  }
}

resource "aws_s3_bucket_object_lock_configuration" "vault" {
  bucket = aws_s3_bucket_versioning.vault.bucket
  rule {
    default_retention {
      mode = "GOVERNANCE"
      days = local.days
    }
  }
}

resource "aws_s3_bucket_server_side_encryption_configuration" "vault" {
  bucket = aws_s3_bucket.vault.id
  rule {
    bucket_key_enabled       = true
    blocked_encryption_types = [var.changed ? "SSE-C" : "NONE"]
    apply_server_side_encryption_by_default {
      sse_algorithm     = "aws:kms"
      kms_master_key_id = "main"
    }
  }
}

resource "aws_s3_bucket_public_access_block" "vault" {
  bucket                  = aws_s3_bucket.vault.id
  block_public_acls       = true
  ignore_public_acls      = true
  block_public_policy     = true
  restrict_public_buckets = var.changed
}

resource "aws_s3_bucket_lifecycle_configuration" "vault" {
  bucket = aws_s3_bucket_versioning.vault.bucket
  rule {
    id     = "temporary"
    status = "Enabled"
    filter {
      and {
        prefix                   = "tmp/"
        tags                     = local.tags
        object_size_greater_than = 10
      }
    }
    expiration {
      days = local.days
    }
  }
  rule {
    id     = "everything"
    status = "Enabled"
    filter {}
    expiration {
      expired_object_delete_marker = true
    }
    noncurrent_version_expiration {
      noncurrent_days           = local.days
      newer_noncurrent_versions = 2
    }
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

resource "aws_s3_bucket_abac" "vault" {
  bucket = aws_s3_bucket.vault.id
  abac_status {
    status = var.changed ? "Disabled" : "Enabled"
  }
}

resource "aws_s3_object" "secret" {
  bucket                 = aws_s3_bucket_server_side_encryption_configuration.vault.bucket
  key                    = "secret.txt"
  content                = local.word
  server_side_encryption = "aws:kms"
  bucket_key_enabled     = true
  checksum_algorithm     = "SHA256"
  force_destroy          = true
  depends_on             = [aws_s3_bucket_object_lock_configuration.vault]

  object_lock_legal_hold_status = var.changed ? "OFF" : "ON"
  object_lock_mode              = "GOVERNANCE"
  object_lock_retain_until_date = "2120-01-01T00:00:00Z"
}

# -- A public website, and the bucket for its logs

resource "aws_s3_bucket" "site" {
  bucket = "site"
  tags   = local.tags
}

resource "aws_s3_bucket" "logs" {
  bucket        = "logs"
  force_destroy = true
}

resource "aws_s3_bucket_ownership_controls" "site" {
  bucket = aws_s3_bucket.site.id
  rule {
    object_ownership = var.changed ? "BucketOwnerPreferred" : "ObjectWriter"
  }
}

resource "aws_s3_bucket_acl" "site" {
  bucket = aws_s3_bucket_ownership_controls.site.bucket
  acl    = var.changed ? "public-read" : "private"
}

resource "aws_s3_bucket_policy" "site" {
  bucket = aws_s3_bucket.site.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid = local.word, Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "${aws_s3_bucket.site.arn}/*"
    }]
  })
}

resource "aws_s3_bucket_cors_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  cors_rule {
    allowed_headers = ["*"]
    allowed_methods = ["PUT", "POST"]
    allowed_origins = ["https://${local.word}.example"]
    expose_headers  = ["ETag"]
    max_age_seconds = local.days
  }
}

resource "aws_s3_bucket_website_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  index_document {
    suffix = "index.html"
  }
  error_document {
    key = "${local.word}.html"
  }
  routing_rule {
    condition {
      key_prefix_equals = "old/"
    }
    redirect {
      replace_key_prefix_with = "new/"
    }
  }
}

resource "aws_s3_bucket_logging" "site" {
  bucket        = aws_s3_bucket.site.id
  target_bucket = aws_s3_bucket.logs.id
  target_prefix = "${local.word}/"
  target_object_key_format {
    partitioned_prefix {
      partition_date_source = "EventTime"
    }
  }
}

resource "aws_s3_bucket_accelerate_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  status = var.changed ? "Suspended" : "Enabled"
}

resource "aws_s3_bucket_request_payment_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  payer  = var.changed ? "BucketOwner" : "Requester"
}

resource "aws_s3_object" "page" {
  bucket              = aws_s3_bucket_ownership_controls.site.bucket
  key                 = "index.html"
  content             = local.word
  etag                = md5(local.word)
  acl                 = "public-read"
  cache_control       = "max-age=60"
  content_disposition = "inline"
  content_language    = "en"
  content_type        = "text/html"
  storage_class       = "STANDARD_IA"
  metadata            = { stage = local.word }
  tags                = local.tags
}

resource "aws_s3_object" "redirect" {
  bucket           = aws_s3_bucket.site.id
  key              = "moved"
  website_redirect = "/${local.word}.html"
}

resource "aws_s3_object_copy" "page" {
  bucket            = aws_s3_bucket.site.id
  key               = "copy.html"
  source            = "${aws_s3_object.page.bucket}/${aws_s3_object.page.key}"
  tagging_directive = "REPLACE"
  tags              = local.tags
}
