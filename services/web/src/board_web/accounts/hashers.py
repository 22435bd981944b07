"""The password hasher."""

from django.contrib.auth.hashers import Argon2PasswordHasher

from board_web.base.server_locks import ServerLock

# Each hash takes `memory_cost` while it runs, so a burst of log-ins waits here instead of exhausting a small server.
_one_at_a_time = ServerLock("password hashing")


class Argon2(Argon2PasswordHasher):
    """Argon2 with OWASP's parameters, which take 19 MB for a log-in. Django's defaults take 100 MB."""

    time_cost = 2
    memory_cost = 19 * 1024
    parallelism = 1

    def encode(self, password: str, salt: str) -> str:
        with _one_at_a_time:
            return super().encode(password, salt)

    def verify(self, password: str, encoded: str) -> bool:
        with _one_at_a_time:
            return super().verify(password, encoded)
