"""Terraform's AWS provider reads back everything that it sets, and plans a change for any difference."""

from pathlib import Path

from tools.stress.clients.client import Client
from tools.stress.clients.shell import Shell, blocks

#: What the page names without an example, and the other shapes of lifecycle rules.
MORE_RESOURCES = """
resource "aws_s3_bucket_lifecycle_configuration" "photos" {
  bucket = aws_s3_bucket.photos.id
  rule {
    id     = "expire-drafts"
    status = "Enabled"
    filter { prefix = "drafts/" }
    expiration { days = 30 }
  }
}

resource "aws_s3_object" "cat" {
  bucket = aws_s3_bucket.photos.id
  key    = "cat.jpg"
  source = "photos/cat.jpg"
  etag   = filemd5("photos/cat.jpg")
  tags   = { animal = "cat" }
}

resource "aws_s3_bucket_cors_configuration" "photos" {
  bucket = aws_s3_bucket.photos.id
  cors_rule {
    allowed_methods = ["GET", "PUT"]
    allowed_origins = ["https://app.example.com"]
    expose_headers  = ["ETag"]
    max_age_seconds = 600
  }
}

resource "aws_s3_bucket_public_access_block" "photos" {
  bucket            = aws_s3_bucket.photos.id
  block_public_acls = true
}

resource "aws_s3_bucket_ownership_controls" "photos" {
  bucket = aws_s3_bucket.photos.id
  rule { object_ownership = "BucketOwnerEnforced" }
}

resource "aws_s3_bucket_policy" "photos" {
  bucket = aws_s3_bucket.photos.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid = "Visitors", Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "arn:aws:s3:::photos/*"
    }]
  })
}

resource "aws_s3_bucket_website_configuration" "photos" {
  bucket = aws_s3_bucket.photos.id
  index_document { suffix = "index.html" }
  error_document { key = "404.html" }
  routing_rule {
    condition { key_prefix_equals = "old/" }
    redirect { replace_key_prefix_with = "new/" }
  }
}

resource "aws_s3_bucket_website_configuration" "logs" {
  bucket = aws_s3_bucket.logs.id
  redirect_all_requests_to { host_name = "www.example.com" }
}

resource "aws_s3_bucket" "logs" {
  bucket = "logs"
}

resource "aws_s3_bucket_versioning" "logs" {
  bucket = aws_s3_bucket.logs.id
  versioning_configuration { status = "Suspended" }
}

resource "aws_s3_bucket_lifecycle_configuration" "logs" {
  bucket = aws_s3_bucket.logs.id
  rule {
    id     = "empty-filter"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload { days_after_initiation = 2 }
  }
  rule {
    id     = "no-filter"
    status = "Disabled"
    expiration { days = 400 }
  }
}
"""


def test(shell: Shell) -> None:
    """Apply, plan no change, and destroy."""
    # The provider from conda-forge, rather than a download from Terraform's registry.
    plugins = Path(shell("sh", "-c", "command -v terraform").strip()).parents[1] / "plugins"
    shell = shell.with_key_of("terraform-aws")
    shell("dynafs", "key", "allow", shell.environment["AWS_ACCESS_KEY_ID"], "logs", "create")
    terraform = shell.renamed(shell.name, {"TF_CLI_ARGS_init": f"-plugin-dir={plugins}", "TF_CLI_ARGS": "-no-color"})
    (terraform.work / "more.tf").write_text(MORE_RESOURCES)
    # Each with its own timeout: Terraform hashes the provider, which is larger than a gigabyte, in every command.
    for commands in blocks("terraform-aws", "sh")[1:]:
        terraform("bash", "-euc", commands)
    terraform("terraform", "plan", "-detailed-exitcode")
    terraform("terraform", "destroy", "-auto-approve")


#: One part only: the provider spends a minute polling, and the client `terraform` takes the same SDK through the rest.
CLIENTS = (
    Client("terraform-aws", test, conda=("terraform>=1.10,<2", "terraform-provider-aws>=6.46,<7"), parts=("http",)),
)
