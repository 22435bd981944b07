"""Adds brokers to a running board and removes them, in steps that can all be repeated after an interruption (ADR 0090)."""
