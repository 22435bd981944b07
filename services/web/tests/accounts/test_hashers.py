"""Tests that concurrent log-ins and sign-ups do not each take the memory of a password hash."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from board_web.accounts.hashers import Argon2
from django.contrib.auth.hashers import Argon2PasswordHasher


def test_only_one_hash_is_computed_at_a_time(monkeypatch):
    running = threading.Lock()

    def is_alone(*_):
        if not running.acquire(blocking=False):
            return False
        time.sleep(0.005)
        running.release()
        return True

    monkeypatch.setattr(Argon2PasswordHasher, "encode", is_alone)
    monkeypatch.setattr(Argon2PasswordHasher, "verify", is_alone)
    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(lambda method: method("password", "salt"), [Argon2().encode, Argon2().verify] * 4))
