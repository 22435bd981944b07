"""`manage.py import_articles`: see `servicekit.upkeep.importing`."""

from servicekit.upkeep.importing import ImportCommand

from article.importing import articles_import


class Command(ImportCommand):
    help = "Import articles with the ids and times they had elsewhere; article/importing.py has their fields."
    noun = "articles"
    take = articles_import
