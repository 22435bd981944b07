"""`manage.py import_views`: import the view counts of posts from another system; see `servicekit.upkeep.importing`."""

from servicekit.upkeep.importing import ImportCommand

from board_web.forum.counting.importing import views_import


class Command(ImportCommand):
    help = "Import how often articles were read elsewhere, and when; counting/importing.py has the fields."
    noun = "counts of views"
    take = views_import  # The base class passes this function the JSON lines from stdin, and prints its count with `noun`.
