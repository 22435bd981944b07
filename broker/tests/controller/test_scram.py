"""Tests of AlterUserScramCredentials (KIP-554): what is stored of a password, and which changes are rejected."""

import hashlib
import hmac

import pytest
from tinykraft.controller import scram
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from tinykraft_wire.protocol.messages.metadata_records import FeatureLevelRecord

from .cluster import Cluster, outcomes

SHA_256, SHA_512 = 1, 2
ACCEPTED = ("NONE", None)


def at_version(metadata_version: int = 11) -> Cluster:
    """Return a cluster at this metadata.version. Level 11 (Kafka 3.5) is the first that stores SCRAM credentials."""
    cluster = Cluster()
    cluster.replay([FeatureLevelRecord(name="metadata.version", feature_level=metadata_version)])
    return cluster


def upsertion(name: str = "alice", **fields: object) -> ScramCredentialUpsertion:
    usual = {"mechanism": SHA_256, "iterations": 8192, "salt": b"salt", "salted_password": b"salted"}
    return ScramCredentialUpsertion(name=name, **usual | fields)


def deletion(name: str = "alice", mechanism: int = SHA_256) -> ScramCredentialDeletion:
    return ScramCredentialDeletion(name=name, mechanism=mechanism)


def alter(cluster: Cluster, *changes: scram.Change) -> dict[str, tuple[str, str | None]]:
    """Send the changes in one request, and return (error name, message) by user."""
    request = AlterUserScramCredentialsRequest(
        deletions=[change for change in changes if isinstance(change, ScramCredentialDeletion)],
        upsertions=[change for change in changes if isinstance(change, ScramCredentialUpsertion)],
    )
    results = cluster.decide(scram.alter_credentials, request).results
    return dict(zip((result.user for result in results), outcomes(results), strict=True))


@pytest.mark.parametrize(("mechanism", "digest"), [(SHA_256, "sha256"), (SHA_512, "sha512")])
def test_only_the_keys_of_rfc_5802_are_stored(mechanism: int, digest: str) -> None:
    cluster = at_version()
    assert alter(cluster, upsertion(mechanism=mechanism)) == {"alice": ACCEPTED}
    stored = cluster.image.scram["alice", mechanism]
    assert (stored.salt, stored.iterations) == (b"salt", 8192)
    assert stored.stored_key == hashlib.new(digest, hmac.digest(b"salted", b"Client Key", digest)).digest()
    assert stored.server_key == hmac.digest(b"salted", b"Server Key", digest)


@pytest.mark.parametrize(
    "fields", [{"iterations": 4096}, {"iterations": 16384}, {"salt": bytes(1024)}], ids=["few", "many", "salt"]
)
def test_a_credential_at_a_limit_is_accepted(fields: dict[str, object]) -> None:
    assert alter(at_version(), upsertion(**fields)) == {"alice": ACCEPTED}


@pytest.mark.parametrize(
    ("change", "code", "message"),
    [
        (upsertion(""), "UNACCEPTABLE_CREDENTIAL", "Username must not be empty"),
        (upsertion(mechanism=3), "UNSUPPORTED_SASL_MECHANISM", "Unknown SCRAM mechanism"),
        (upsertion(iterations=4095), "UNACCEPTABLE_CREDENTIAL", "Too few iterations"),
        (upsertion(iterations=16385), "UNACCEPTABLE_CREDENTIAL", "Too many iterations"),
        (upsertion(salted_password=b""), "UNACCEPTABLE_CREDENTIAL", "The password is empty, or its salt exceeds 1024 bytes"),
        (upsertion(salt=bytes(1025)), "UNACCEPTABLE_CREDENTIAL", "The password is empty, or its salt exceeds 1024 bytes"),
        (deletion(), "RESOURCE_NOT_FOUND", "Attempt to delete a user credential that does not exist"),
    ],
)
def test_a_refused_change_does_not_affect_other_users(change: scram.Change, code: str, message: str) -> None:
    cluster = at_version()
    assert alter(cluster, change, upsertion("bob")) == {change.name: (code, message), "bob": ACCEPTED}
    assert list(cluster.image.scram) == [("bob", SHA_256)]


def test_a_deletion_leaves_the_other_mechanism() -> None:
    cluster = at_version()
    alter(cluster, upsertion())
    alter(cluster, upsertion(mechanism=SHA_512))
    assert alter(cluster, deletion()) == {"alice": ACCEPTED}
    assert list(cluster.image.scram) == [("alice", SHA_512)]


def test_a_user_who_is_named_twice_is_not_changed_and_keeps_the_first_error() -> None:
    cluster = at_version()
    assert alter(cluster, upsertion(), upsertion(mechanism=SHA_512), upsertion("bob", iterations=1), upsertion("bob")) == {
        "alice": ("DUPLICATE_RESOURCE", "A user credential cannot be altered twice in the same request"),
        "bob": ("UNACCEPTABLE_CREDENTIAL", "Too few iterations"),
    }
    assert not cluster.image.scram


def test_metadata_older_than_3_5_stores_no_credentials() -> None:
    refusal = ("UNSUPPORTED_VERSION", "The current metadata.version does not support SCRAM")
    assert alter(at_version(10), upsertion()) == {"alice": refusal}


def test_a_request_with_too_many_changes_is_refused_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scram, "CHANGES_MAX", 2)
    cluster = at_version()
    assert alter(cluster, upsertion("a"), upsertion("b")) == dict.fromkeys("ab", ACCEPTED)
    refusal = ("POLICY_VIOLATION", "A request may alter at most 2 credentials")
    assert alter(cluster, deletion("a"), upsertion("c"), upsertion("d")) == dict.fromkeys("acd", refusal)
    assert cluster.records == []
