"""Creates the tables of the search index. They have no Django models, because a rebuild replaces them and a backup omits them.

live_entry has a copy of each article (comment_id 0) and comment. live_terms is the full-text index; its row number is the entry's
`place`. live_position has the consumer's offsets for each Kafka partition (`number`), and when it last had no lag (`current_ms`).

The SQL is frozen here, so that this migration does the same in every release. A later format needs no migration, because the
worker replaces an index of an older format (`search.positions.IndexPositions.adopt`).
"""

from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

TABLES = [
    """CREATE TABLE live_entry (
        article_id bigint NOT NULL, comment_id bigint NOT NULL, version bigint NOT NULL, is_deleted boolean NOT NULL,
        place bigint UNIQUE, board_id bigint, writer_id bigint, created_at text, title text, content text,
        PRIMARY KEY (article_id, comment_id)
    )""",
    """CREATE TABLE live_position (
        topic text NOT NULL, number integer NOT NULL, topic_id text NOT NULL DEFAULT '',
        first_offset bigint NOT NULL DEFAULT 0, next_offset bigint NOT NULL DEFAULT 0, end_offset bigint NOT NULL DEFAULT 0,
        current_ms bigint, PRIMARY KEY (topic, number)
    )""",
    """INSERT INTO live_position (topic, number) VALUES
        ('article-topic', 0), ('article-topic', 1), ('article-topic', 2),
        ('comment-topic', 0), ('comment-topic', 1), ('comment-topic', 2)""",
]
SQLITE_TERMS = [  # A contentless FTS5 table. The service makes the terms itself, and `tokenchars` keeps their symbols.
    """CREATE VIRTUAL TABLE live_terms USING fts5(terms, content='', columnsize=0, tokenize="ascii tokenchars '#$%&+<=@:^|'")"""
]
POSTGRESQL_TERMS = [
    "CREATE TABLE live_terms (number bigint PRIMARY KEY, lexemes tsvector NOT NULL, terms text NOT NULL)",
    "CREATE INDEX ON live_terms USING gin (lexemes)",
]


def create(apps: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    for statement in TABLES + (POSTGRESQL_TERMS if editor.connection.vendor == "postgresql" else SQLITE_TERMS):
        editor.execute(statement, params=None)


def drop(apps: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    for table in ("live_position", "live_entry", "live_terms"):
        editor.execute(f"DROP TABLE IF EXISTS {table}")


class Migration(migrations.Migration):
    operations = [migrations.RunPython(create, drop)]
