"""The password hasher."""

import threading

from django.contrib.auth.hashers import Argon2PasswordHasher

# Each hash takes `memory_cost` while it runs, so a burst of log-ins waits here instead of exhausting a small server.
_one_at_a_time = threading.Lock()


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
