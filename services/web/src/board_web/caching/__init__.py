"""Caches that let visitors share whole pages, or the responses that a page is made of (ADR 0082)."""
