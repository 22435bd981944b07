"""`manage.py import_comments`: reads comments as JSON lines from standard input, and imports all of them or none."""

from servicekit.upkeep.importing import ImportCommand

from comment.upkeep.importing import comments_import


class Command(ImportCommand):
    help = "Import comments with the ids and times they had elsewhere; comment/upkeep/importing.py has their fields."
    noun = "comments"
    take = comments_import  # ImportCommand passes the parsed lines to this function, which returns how many it imported.
