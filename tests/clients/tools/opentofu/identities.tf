# A user with a key, a group and a role, each with an inline and a managed policy.

locals {
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Sid = local.word, Effect = "Allow", Action = ["s3:GetObject"], Resource = "arn:aws:s3:::vault/*" }]
  })
}

resource "aws_iam_policy" "reading" {
  name        = "reading"
  path        = "/team/"
  description = "Reads the vault"
  policy      = local.policy
  tags        = local.tags
}

resource "aws_iam_user" "ann" {
  name                 = "ann"
  path                 = var.changed ? "/team/" : "/"
  permissions_boundary = var.changed ? aws_iam_policy.reading.arn : null
  force_destroy        = true
  tags                 = local.tags
}

resource "aws_iam_access_key" "ann" {
  user   = aws_iam_user.ann.name
  status = var.changed ? "Inactive" : "Active"
}

resource "aws_iam_user_policy" "ann" {
  user   = aws_iam_user.ann.name
  name   = "own"
  policy = local.policy
}

resource "aws_iam_user_policy_attachment" "ann" {
  user       = aws_iam_user.ann.name
  policy_arn = aws_iam_policy.reading.arn
}

resource "aws_iam_group" "staff" {
  name = "staff"
  path = var.changed ? "/team/" : "/"
}

resource "aws_iam_user_group_membership" "ann" {
  user   = aws_iam_user.ann.name
  groups = [aws_iam_group.staff.name]
}

resource "aws_iam_group_policy" "staff" {
  group  = aws_iam_group.staff.name
  name   = "own"
  policy = local.policy
}

resource "aws_iam_group_policy_attachment" "staff" {
  group      = aws_iam_group.staff.name
  policy_arn = aws_iam_policy.reading.arn
}

resource "aws_iam_role" "backup" {
  name                 = "backup"
  description          = local.word
  max_session_duration = var.changed ? 7200 : 3600
  permissions_boundary = var.changed ? null : aws_iam_policy.reading.arn
  tags                 = local.tags
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Sid = local.word, Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = "arn:aws:iam::000000000000:root" } }]
  })
}

resource "aws_iam_role_policy" "backup" {
  role   = aws_iam_role.backup.name
  name   = "own"
  policy = local.policy
}

resource "aws_iam_role_policy_attachment" "backup" {
  role       = aws_iam_role.backup.name
  policy_arn = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
}

resource "aws_iam_openid_connect_provider" "sso" {
  url             = "https://sso.example"
  client_id_list  = ["bleepstore", local.word]
  thumbprint_list = [sha1(local.word)]
  tags            = local.tags
}
