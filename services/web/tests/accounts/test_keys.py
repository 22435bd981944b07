"""Tests of `manage.py keys`, which creates the token signing key pair and Django's secret key as files."""

import stat
from pathlib import Path

import pytest
from board_web.accounts import keys
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key
from django.core.management import call_command

FILES = {
    "TOKEN_PRIVATE_KEY_FILE": "private/private.pem",
    "TOKEN_PUBLIC_KEY_FILE": "public.pem",
    "DJANGO_SECRET_KEY_FILE": "private/secret",
}


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for variable, name in FILES.items():
        monkeypatch.setenv(variable, str(tmp_path / name))
    monkeypatch.setattr(keys, "private_key", keys.private_key.__wrapped__)  # Bypass the cache.
    return tmp_path


def contents(directory: Path) -> dict[str, bytes]:
    return {name: (directory / name).read_bytes() for name in FILES.values()}


def is_pair(directory: Path) -> bool:
    private = load_pem_private_key((directory / "private/private.pem").read_bytes(), None)
    return private.public_key() == load_pem_public_key((directory / "public.pem").read_bytes())


def test_missing_key_files_are_created_and_existing_ones_kept(directory: Path) -> None:
    call_command("keys")
    before = contents(directory)
    assert is_pair(directory)
    modes = {name: stat.S_IMODE((directory / name).stat().st_mode) for name in FILES.values()}
    assert modes == {"private/private.pem": 0o600, "public.pem": 0o644, "private/secret": 0o600}
    call_command("keys")
    assert contents(directory) == before


@pytest.mark.parametrize("lost", ["private/private.pem", "public.pem"])
def test_matching_pair_is_restored_when_one_key_file_is_lost(lost: str, directory: Path) -> None:
    call_command("keys")
    (directory / lost).unlink()
    call_command("keys")
    assert is_pair(directory)


def test_crash_between_writing_the_two_keys_leaves_no_mismatched_pair(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The old public key must be gone, because a start (`./board up`) makes keys only when a file is missing."""
    call_command("keys")
    (directory / "private/private.pem").unlink()

    def crash(path: Path, content: bytes, *, mode: int) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(keys, "_write", crash)
    with pytest.raises(KeyboardInterrupt):
        call_command("keys")
    assert not (directory / "public.pem").exists()


def test_a_public_key_of_another_pair_is_replaced(directory: Path) -> None:
    """This can happen when a file is restored from a backup."""
    call_command("keys")
    foreign = (directory / "public.pem").read_bytes()
    (directory / "private/private.pem").unlink()
    call_command("keys")
    (directory / "public.pem").write_bytes(foreign)
    call_command("keys")
    assert is_pair(directory) and (directory / "public.pem").read_bytes() != foreign


def test_missing_key_file_exits_with_the_name_of_its_variable(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        keys.require()
    assert "TOKEN_PRIVATE_KEY_FILE" in capsys.readouterr().err
    call_command("keys")
    (directory / "private/secret").unlink()
    with pytest.raises(SystemExit):
        keys.require()
    assert "DJANGO_SECRET_KEY_FILE" in capsys.readouterr().err
