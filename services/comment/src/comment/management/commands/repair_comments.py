"""`manage.py repair_comments`: the steps with which `./board import` corrects the comments of an earlier import."""

from servicekit.upkeep.importing import RepairCommand

from comment.upkeep.repairing import comments_repair, imported_texts


class Command(RepairCommand):
    help = "Correct imported comments that nobody has edited; comment/upkeep/repairing.py has the fields."
    noun = "comments"
    take = comments_repair
    texts = imported_texts
