# A bucket that is replicated to another bucket of the same server.

resource "aws_s3_bucket" "original" {
  bucket = "original"
}

resource "aws_s3_bucket" "mirror" {
  bucket = "mirror"
}

resource "aws_s3_bucket_versioning" "original" {
  bucket = aws_s3_bucket.original.id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_versioning" "mirror" {
  bucket = aws_s3_bucket.mirror.id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_replication_configuration" "original" {
  depends_on = [aws_s3_bucket_versioning.original, aws_s3_bucket_versioning.mirror]
  bucket     = aws_s3_bucket.original.id
  role       = "arn:aws:iam::000000000000:role/replication"

  rule {
    id       = "all"
    priority = 1
    status   = "Enabled"
    filter {}
    delete_marker_replication {
      status = "Enabled"
    }
    existing_object_replication {
      status = "Enabled"
    }
    source_selection_criteria {
      replica_modifications {
        status = "Enabled"
      }
      sse_kms_encrypted_objects {
        status = "Enabled"
      }
    }
    destination {
      bucket        = aws_s3_bucket.mirror.arn
      storage_class = "STANDARD_IA"
      encryption_configuration {
        replica_kms_key_id = "arn:aws:kms:us-east-1:000000000000:key/main"
      }
      metrics {
        status = "Enabled"
        event_threshold {
          minutes = 15
        }
      }
      replication_time {
        status = "Enabled"
        time {
          minutes = 15
        }
      }
    }
  }

  rule {
    priority = 2
    status   = var.changed ? "Disabled" : "Enabled"
    filter {
      and {
        prefix = local.word
        tags   = local.tags
      }
    }
    delete_marker_replication {
      status = "Disabled"
    }
    destination {
      bucket = aws_s3_bucket.mirror.arn
    }
  }
}
