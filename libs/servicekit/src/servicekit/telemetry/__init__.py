"""Prometheus metrics and OpenTelemetry traces (ADR 0096). Each library is imported only if its variables are set."""
