"""The parts of `./board verify`: the state in the log, the state in the owning services, and the comparisons between them.

They use only the published contracts (REST and events), so that a bug of a projection is not repeated here. The exception is
the formula in `popular.scoring`, which is a rule that users change (ADR 0007).
"""

from board_cli.verify.compare import Differences, compare_ledger, compare_popular, compare_views
from board_cli.verify.log_view import LogView, read_log
from board_cli.verify.owners import OwnerData
from board_cli.verify.search_index import compare_search

__all__ = [
    "Differences",
    "LogView",
    "OwnerData",
    "compare_ledger",
    "compare_popular",
    "compare_search",
    "compare_views",
    "read_log",
]
