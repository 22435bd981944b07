"""Marks the articles that earlier releases have emptied, and lists them so that the worker publishes them again.

They get a new version, because consumers ignore an event with the version that they have. The database does all the work, so
the number of articles does not matter to this process's memory.
"""

from django.db import migrations

# Emptying changes `modified_at`, so a member who has only posted under this title has emptied nothing. An imported article, whose
# id ends in the bits 0xFFFE, may have been emptied on the board that exported it.
MARK = """
    UPDATE article SET is_emptied = TRUE, version = version + 1
    WHERE title = '[deleted]' AND content = '' AND poll IS NULL AND NOT edited_by_staff AND NOT is_emptied
        AND (modified_at <> created_at OR (id & 65535) = 65534)
"""
LIST = "INSERT INTO article_poll_backfill (article_id) SELECT id FROM article WHERE is_emptied ON CONFLICT DO NOTHING"


class Migration(migrations.Migration):
    dependencies = [("article", "0016_article_is_emptied")]
    operations = [migrations.RunSQL([MARK, LIST], migrations.RunSQL.noop)]
