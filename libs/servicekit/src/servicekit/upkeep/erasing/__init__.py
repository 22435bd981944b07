"""A service's part of a purge, which erases every remaining copy of deleted data from its database files."""
