"""`manage.py import_articles`: reads articles as JSON lines from standard input, and imports all of them or none."""

from servicekit.upkeep.importing import ImportCommand

from article.upkeep.importing import articles_import


class Command(ImportCommand):
    help = "Import articles with the ids and times they had elsewhere; article/upkeep/importing.py has their fields."
    noun = "articles"
    take = articles_import  # ImportCommand passes the parsed lines to this function, which returns how many it imported.
