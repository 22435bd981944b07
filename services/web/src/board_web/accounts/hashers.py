"""The password hasher."""

from django.contrib.auth.hashers import Argon2PasswordHasher


class Argon2(Argon2PasswordHasher):
    """Argon2 with OWASP's parameters. Django's defaults take 100 MB for each log-in, and log-ins run concurrently."""

    time_cost = 2
    memory_cost = 19 * 1024
    parallelism = 1
