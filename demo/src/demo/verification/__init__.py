"""The parts of `./board verify`: the state by the log, the state by the origins, and the comparisons between them.

They use only the published contracts (REST and events), so that a bug of a projection is not repeated here.
"""

from demo.verification.compare import Differences, compare_ledger, compare_popular, compare_views
from demo.verification.log_view import LogView, read_log
from demo.verification.origins import Origins
from demo.verification.search_index import compare_search

__all__ = [
    "Differences",
    "LogView",
    "Origins",
    "compare_ledger",
    "compare_popular",
    "compare_search",
    "compare_views",
    "read_log",
]
