"""Database helpers: the write lock for SQLite, raw SQL, and pruning of old rows."""
