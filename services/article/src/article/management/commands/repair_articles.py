"""`manage.py repair_articles`: the steps with which `./board import` corrects the articles of an earlier import."""

from servicekit.upkeep.importing import RepairCommand

from article.upkeep.repairing import articles_repair, imported_texts


class Command(RepairCommand):
    help = "Correct imported articles that nobody has edited; article/upkeep/repairing.py has the fields."
    noun = "articles"
    take = articles_repair
    texts = imported_texts
