"""The storage of pictures and exports, which is a directory or an S3 bucket (ADR 0093)."""
