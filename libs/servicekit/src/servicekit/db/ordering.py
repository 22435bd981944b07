"""An order of texts that is the same in every database."""

from typing import Any

from django.db.models import Func


class CodePointOrder(Func):
    """Sorts a text by its Unicode code points, as SQLite does: `order_by(CodePointOrder("name"))`.

    That is the alphabetical order of Hangul. The collation of PostgreSQL's image, en_US.utf8, sorts Hangul by length first.
    """

    arity = 1
    template = "%(expressions)s"

    def as_postgresql(self, compiler: Any, connection: Any, **context: Any) -> Any:
        return self.as_sql(compiler, connection, template='%(expressions)s COLLATE "C"', **context)
