"""Erasing what was deleted: the part of a purge that happens in a service's database."""
