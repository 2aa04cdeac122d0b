variable "changed" { type = bool }

locals {
  prefix      = var.changed ? "second/" : "first/"
  destination = "arn:aws:s3:::source"
}

resource "aws_s3_bucket_inventory" "least" {
  bucket                   = "source"
  name                     = "least"
  included_object_versions = "Current"
  schedule { frequency = "Daily" }
  destination {
    bucket {
      bucket_arn = local.destination
      format     = "CSV"
    }
  }
}

resource "aws_s3_bucket_inventory" "kms" {
  bucket                   = "source"
  name                     = "kms"
  enabled                  = var.changed
  included_object_versions = "All"
  optional_fields          = ["Size", "ETag", "ReplicationStatus", "ObjectOwner"]
  filter { prefix = local.prefix }
  schedule { frequency = "Weekly" }
  destination {
    bucket {
      account_id = "000000000000"
      bucket_arn = local.destination
      format     = "Parquet"
      prefix     = "lists"
      encryption {
        sse_kms { key_id = "arn:aws:kms:us-east-1:000000000000:key/main" }
      }
    }
  }
}

resource "aws_s3_bucket_inventory" "s3" {
  bucket                   = "source"
  name                     = "s3"
  included_object_versions = "Current"
  schedule { frequency = var.changed ? "Weekly" : "Daily" }
  destination {
    bucket {
      bucket_arn = local.destination
      format     = "CSV"
      encryption {
        sse_s3 {}
      }
    }
  }
}

resource "aws_s3_bucket_analytics_configuration" "least" {
  bucket = "source"
  name   = "least"
}

resource "aws_s3_bucket_analytics_configuration" "tag" {
  bucket = "source"
  name   = "tag"
  filter { tags = { team = local.prefix } }
}

resource "aws_s3_bucket_analytics_configuration" "exported" {
  bucket = "source"
  name   = "exported"
  filter {
    prefix = local.prefix
    tags   = { team = "a", class = "b" }
  }
  storage_class_analysis {
    data_export {
      destination {
        s3_bucket_destination {
          bucket_account_id = "000000000000"
          bucket_arn        = local.destination
          prefix            = "ages"
        }
      }
    }
  }
}

resource "aws_s3_bucket_metric" "whole" {
  bucket = "source"
  name   = "EntireBucket"
}

resource "aws_s3_bucket_metric" "prefix" {
  bucket = "source"
  name   = "prefix"
  filter { prefix = local.prefix }
}

resource "aws_s3_bucket_metric" "tags" {
  bucket = "source"
  name   = "tags"
  filter { tags = { team = "a", class = "b" } }
}

resource "aws_s3_bucket_metric" "both" {
  bucket = "source"
  name   = "both"
  filter {
    prefix = local.prefix
    tags   = { team = "a" }
  }
}
