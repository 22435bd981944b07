"""Serves the public routes of all services at the address of the pages, by forwarding their requests (ADR 0159)."""
