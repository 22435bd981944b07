"""Tests of a data directory's identity (`meta.properties`): formatting it, and rejecting one of another cluster or node.

`identify(logs, storage, cluster_id, node_id, randomness)` runs at startup: it formats an empty directory, or checks a formatted
one against the given ids. `alone=True` means a single-node cluster, which may generate its own cluster id. `Randomness(n)` is a
seeded random source, and `files(surviving=True)` is what a power cut would leave on the simulated disk.
"""

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.node.identity import check_cluster_id, format_directory, identify, new_cluster_id
from tinykraft.storage.simulated import SimulatedStorage

CLUSTER = "5L6g3nShT-eMCtK--X86sw"
OTHER = "MkU3OEVBNTcwNTJENDM2Qg"


@pytest.fixture
def storage() -> SimulatedStorage:
    return SimulatedStorage(SimulatedClock())


def claimed(storage: SimulatedStorage) -> LogManager:
    """Return a `LogManager` that has locked /data and read its meta.properties, if any, into `meta`."""
    logs = LogManager(storage, SimulatedClock(), "/data", lambda failure: pytest.fail(str(failure)))
    logs.claim()
    return logs


def reclaimed(storage: SimulatedStorage, logs: LogManager) -> LogManager:
    """Release the directory and lock it again, as a restart would."""
    logs.release()
    return claimed(storage)


@pytest.mark.parametrize(
    "cluster_id",
    # The last is Korean for "message board".
    [CLUSTER, "MkU3OEVBNTcwNTJENDM2Qk", "abcdefghijklmnopqrstuv", "1", "a+b/c==", "a b: #1", "a\\n", "게시판🙂"],
)
def test_any_printable_text_is_a_valid_cluster_id(storage: SimulatedStorage, cluster_id: str) -> None:
    format_directory(claimed(storage), storage, cluster_id, 7, Randomness(1))
    assert MetaProperties.parse(storage.files(surviving=True)["/data/meta.properties"], "/data").cluster_id == cluster_id


@pytest.mark.parametrize("wrong", ["", " ", "a\nb", "\udcff", "x" * 1001], ids=range(5))
def test_unprintable_or_overlong_cluster_id_is_rejected(wrong: str) -> None:
    with pytest.raises(DirectoryError, match="it takes 1 to 1000 printable characters; `tinykraft random-uuid` makes one"):
        check_cluster_id(wrong)


def test_new_ids_differ_and_follow_from_the_randomness() -> None:
    assert new_cluster_id(Randomness(1)) == new_cluster_id(Randomness(1)) != new_cluster_id(Randomness(2))
    assert new_cluster_id(Randomness()) != new_cluster_id(Randomness())


def test_an_empty_directory_is_formatted_and_found_again(storage: SimulatedStorage) -> None:
    logs = claimed(storage)
    made = format_directory(logs, storage, CLUSTER, 7, Randomness(1))
    assert (made.cluster_id, made.node_id, logs.meta) == (CLUSTER, 7, made)
    assert storage.files(surviving=True)["/data/meta.properties"] == made.render(), "it survives a power cut at once"
    assert reclaimed(storage, logs).meta == made
    text = storage.read("/data/meta.properties").decode().splitlines()
    assert {f"cluster.id={CLUSTER}", "node.id=7", "version=1"} < set(text)


def test_a_formatted_directory_is_not_formatted_again(storage: SimulatedStorage) -> None:
    logs = claimed(storage)
    format_directory(logs, storage, CLUSTER, 1, Randomness(1))
    with pytest.raises(DirectoryError, match=f"/data is already formatted for cluster {CLUSTER}"):
        format_directory(logs, storage, OTHER, 1, Randomness(1))


def test_non_empty_directory_is_not_formatted(storage: SimulatedStorage) -> None:
    logs = claimed(storage)
    storage.make_directory("/data/lost+found")
    storage.make_directory("/data/photos")
    with pytest.raises(DirectoryError, match=r"/data has no meta.properties and is not empty \(it holds photos\)"):
        identify(logs, storage, None, 1, Randomness(1), alone=True)
    storage.remove_tree("/data/photos")
    assert identify(logs, storage, None, 1, Randomness(1), alone=True).node_id == 1


def test_invalid_cluster_id_formats_nothing(storage: SimulatedStorage) -> None:
    logs = claimed(storage)
    with pytest.raises(DirectoryError, match="the cluster id ' ' is not"):
        identify(logs, storage, " ", 1, Randomness(1), alone=True)
    assert logs.meta is None
    assert not storage.exists("/data/meta.properties")


def test_formatted_directory_rejects_another_cluster_id_or_node_id(
    storage: SimulatedStorage, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "tinykraft.node")
    logs = claimed(storage)
    made = identify(logs, storage, None, 1, Randomness(1), alone=True)
    logs.release()
    assert f"formatted the empty directory /data for cluster {made.cluster_id}" in caplog.text
    caplog.clear()
    for cluster_id in (None, made.cluster_id):
        found = claimed(storage)
        assert identify(found, storage, cluster_id, 1, Randomness(2), alone=True) == made
        found.release()
    assert caplog.text == ""
    logs = claimed(storage)
    with pytest.raises(
        DirectoryError, match=f"/data belongs to cluster {made.cluster_id}, but CLUSTER_ID is {OTHER}: correct CLUSTER_ID"
    ):
        identify(logs, storage, OTHER, 1, Randomness(1), alone=True)
    with pytest.raises(DirectoryError, match=r"/data belongs to node 1, but node.id is 2: correct node.id"):
        identify(logs, storage, None, 2, Randomness(1), alone=True)


def test_multi_node_cluster_requires_a_cluster_id(storage: SimulatedStorage) -> None:
    """Otherwise each node would generate a different one."""
    logs = claimed(storage)
    for nothing in (None, ""):
        with pytest.raises(DirectoryError, match=r"the cluster has several nodes: set CLUSTER_ID to the same id"):
            identify(logs, storage, nothing, 2, Randomness(1), alone=False)
    assert logs.meta is None
    assert not storage.exists("/data/meta.properties")
    made = identify(logs, storage, CLUSTER, 2, Randomness(1), alone=False)
    assert (made.cluster_id, made.node_id) == (CLUSTER, 2)
    assert identify(reclaimed(storage, logs), storage, None, 2, Randomness(1), alone=False) == made, (
        "a formatted directory needs no id"
    )


def test_a_damaged_identity_is_refused(storage: SimulatedStorage) -> None:
    logs = claimed(storage)
    identify(logs, storage, CLUSTER, 1, Randomness(1), alone=True)
    storage.write_atomically("/data/meta.properties", b"#\ncluster.id=x\n")
    logs.release()
    with pytest.raises(DirectoryError, match=r"/data/meta\.properties is damaged"):
        claimed(storage)


def test_meta_properties_survive_a_round_trip() -> None:
    meta = MetaProperties(CLUSTER, 3, Randomness(5).uuid4())
    assert MetaProperties.parse(meta.render(), "/data") == meta
