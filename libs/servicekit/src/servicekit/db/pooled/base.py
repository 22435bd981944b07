"""Django's PostgreSQL backend with transaction pooling: a thread has a connection only during a transaction or for a cursor.

Django itself keeps a pooled connection until the request ends. A few pages that wait for a slow service, or a few long-lived
threads, would then take the whole pool. Code that needs one session for several transactions, as an advisory lock does, keeps a
cursor open meanwhile: `with connection.cursor(): ...`.
"""

from typing import Any
from weakref import WeakSet

from django.db.backends.postgresql.base import CursorDebugWrapper
from django.db.backends.utils import CursorWrapper
from psycopg_pool import PoolTimeout

from servicekit.db.pooled import WAIT_SECONDS, PoolExhausted
from servicekit.db.postgresql import base
from servicekit.db.postgresql.sessions import is_readable


class _Cursor(CursorWrapper):
    def close(self) -> None:
        try:
            self.cursor.close()
        finally:
            self.db.open_cursors.discard(self)
            self.db.release_if_idle()


class _DebugCursor(_Cursor, CursorDebugWrapper):
    pass


class DatabaseWrapper(base.DatabaseWrapper):
    """One thread's access to the pool."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.open_cursors: WeakSet[CursorWrapper] = WeakSet()
        self._is_connecting = False

    def connect(self) -> None:
        self.open_cursors.clear()
        # Django sets autocommit and may run a query while it connects. Neither must release the connection.
        self._is_connecting = True
        try:
            super().connect()
        except PoolTimeout as error:
            raise PoolExhausted(
                f"no database connection within {WAIT_SECONDS:g} s: PostgreSQL does not accept one (the log says why), "
                "or all of BOARD_DB_POOL_SIZE are busy"
            ) from error
        finally:
            self._is_connecting = False

    def get_new_connection(self, conn_params: Any) -> Any:
        """Take a live connection from the pool. This polls its socket, since Django's health check costs a round trip."""
        connection = super().get_new_connection(conn_params)
        if not is_readable(connection.fileno(), 0):
            return connection
        # An idle connection is readable when the server has closed it. After a restart that is true of the others too.
        pool: Any = self.pool
        connection.close()
        pool.putconn(connection)
        pool.check()
        return super().get_new_connection(conn_params)

    def make_cursor(self, cursor: Any) -> CursorWrapper:
        self.open_cursors.add(wrapper := _Cursor(cursor, self))
        return wrapper

    def make_debug_cursor(self, cursor: Any) -> CursorDebugWrapper:
        self.open_cursors.add(wrapper := _DebugCursor(cursor, self))
        return wrapper

    def get_autocommit(self) -> bool:
        """Answer without connecting. Django would connect, for example in `on_commit`, and never release that connection."""
        if self.connection is None and not self.in_atomic_block:
            return bool(self.settings_dict["AUTOCOMMIT"])
        return super().get_autocommit()

    def set_autocommit(self, autocommit: bool, force_begin_transaction_with_broken_autocommit: bool = False) -> None:
        """Also release the connection, because this is the last call that `atomic` makes when its transaction has ended."""
        try:
            super().set_autocommit(autocommit, force_begin_transaction_with_broken_autocommit)
        finally:
            self.release_if_idle()

    def release_if_idle(self) -> None:
        """Return the connection to the pool unless a transaction or a cursor needs it."""
        if self.autocommit and not (self.in_atomic_block or self.open_cursors or self._is_connecting):
            self.close()
