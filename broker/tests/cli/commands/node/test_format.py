"""Tests what `tinykraft format` writes into a log directory, and which options it rejects.

The options are those of kafka-storage.sh: -t cluster id, -c properties file, -r release version, -f feature level, -s standalone,
-I initial controllers (ID@HOST:PORT:DIRECTORY_ID), -N no initial controllers. The last three set up a dynamic quorum (KIP-853),
which controller.quorum.voters rules out.
"""

from pathlib import Path

import pytest
from tinykraft.cli.commands.node.format import main
from tinykraft.raft.kraft_version import voter_sets

CLUSTER = "AAAAAAAAAAAAAAAAAAAAAA"  # The zero UUID, which is reserved as a directory id.
FIRST, SECOND = "sPnO3zzhTtm6BXPdjZ1vuQ", "4L6g3nShT-eMCtK--X86sw"  # Directory ids.
NO_VOTERS = ("--override", "controller.quorum.voters=")


@pytest.fixture
def file(tmp_path: Path) -> str:
    """A server.properties whose log directory does not exist yet."""
    properties = tmp_path / "server.properties"
    properties.write_text(
        "node.id=7\nprocess.roles=broker,controller\nlisteners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n"
        "controller.listener.names=CONTROLLER\ncontroller.quorum.voters=7@127.0.0.1:9093\n"
        f"log.dirs={tmp_path.as_posix()}/data\n"
    )
    return str(properties)


def test_an_empty_directory_is_formatted(file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["-t", CLUSTER, "-c", file]) == 0
    assert capsys.readouterr().out == f"Formatting {tmp_path.as_posix()}/data with cluster id {CLUSTER}.\n"
    meta = (tmp_path / "data" / "meta.properties").read_text()
    assert "version=1" in meta
    assert f"cluster.id={CLUSTER}" in meta
    assert "node.id=7" in meta


def test_an_unknown_setting_gives_a_warning(file: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["-t", CLUSTER, "-c", file, "--override", "num.partition=2"]) == 0
    assert "did you mean num.partitions?" in capsys.readouterr().err


def test_a_formatted_directory_is_left_alone(file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    main(["-t", CLUSTER, "-c", file])
    before = (tmp_path / "data" / "meta.properties").read_text()
    assert main(["-t", "BBBBBBBBBBBBBBBBBBBBBB", "-c", file]) == 1
    assert f"{tmp_path.as_posix()}/data" in capsys.readouterr().err
    assert main(["-t", "BBBBBBBBBBBBBBBBBBBBBB", "-c", file, "--ignore-formatted"]) == 0
    assert f"is already formatted for cluster {CLUSTER}" in capsys.readouterr().out
    assert (tmp_path / "data" / "meta.properties").read_text() == before


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("-c", "/nowhere/server.properties"), "cannot read /nowhere/server.properties: No such file"),
        (("--override", "log.dirs"), "--override log.dirs is not of the form key=value"),
        (("--override", "authorizer.class=x"), "did you mean authorizer.class.name"),
    ],
)
def test_invalid_settings_are_reported_on_standard_error(
    arguments: tuple[str, ...], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["-t", CLUSTER, *arguments]) == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert captured.err.startswith("tinykraft format: ")
    assert words in captured.err


def test_the_cluster_id_is_needed(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main([])
    assert "--cluster-id" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("-r 2.8", "Unknown metadata.version '2.8'"),
        ("-f other=1", "Unsupported feature: other. Supported features are: "),
        ("-f streams.version=1", "--feature streams.version=1 is not supported: this release has the levels 0 to 0"),
        ("-f metadata.version=31", "this release has the levels 7 to 30"),
        ("-r 4.3 -f metadata.version=30", "Use --release-version instead of --feature metadata.version=X"),
        ("-r 3.9 -f eligible.leader.replicas.version=1", "because it depends on metadata.version level 23"),
    ],
)
def test_invalid_feature_levels_leave_the_directory_unformatted(
    file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], arguments: str, error: str
) -> None:
    assert main(["-t", CLUSTER, "-c", file, *arguments.split()]) == 1
    assert error in capsys.readouterr().err
    assert not (tmp_path / "data").exists()


def test_the_initial_controllers_give_the_directory_its_id(file: str, tmp_path: Path) -> None:
    servers = ("--override", "controller.quorum.bootstrap.servers=[::1]:9093,b:9094")
    assert main(["-t", CLUSTER, "-c", file, *NO_VOTERS, *servers, "-I", f"6@[::1]:9093:{FIRST}, 7@b:9094:{SECOND}"]) == 0
    assert f"directory.id={SECOND}" in (tmp_path / "data" / "meta.properties").read_text()
    # The initial voters are stored in the first metadata snapshot, whose name has offset 0 and epoch 0.
    ((_, voters),) = voter_sets((tmp_path / "data" / "__cluster_metadata-0" / f"{0:020}-{0:010}.checkpoint").read_bytes())
    assert [voter.address("CONTROLLER") for voter in voters.voters.values()] == [("::1", 9093), ("b", 9094)]


def test_standalone_leaves_configured_voters_static(file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["-t", CLUSTER, "-c", file, "--standalone"]) == 0
    assert "--standalone has no effect" in capsys.readouterr().err
    assert not (tmp_path / "data" / "__cluster_metadata-0").exists()


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("-I", f"7@a:1:{FIRST}"), "controller.quorum.voters makes the quorum static"),
        (("-f", "kraft.version=1"), "leave out controller.quorum.voters"),
        ((*NO_VOTERS, "-s", "-f", "kraft.version=0"), "kraft.version=0 is a static quorum"),
        ((*NO_VOTERS, "-N"), "needs a quorum to join"),
        ((*NO_VOTERS, "-I", "7@a:1"), "is not of the form ID@HOST:PORT:DIRECTORY_ID"),
        ((*NO_VOTERS, "-I", f"7@a:1:{CLUSTER}"), "is reserved"),
        ((*NO_VOTERS, "-I", f"6@a:1:{FIRST}"), "does not name node 7"),
        ((*NO_VOTERS, "-I", f"7@a:1:{FIRST},7@b:1:{SECOND}"), "repeats a node id"),
        ((*NO_VOTERS, "-I", f"7@a:1:{FIRST},8@b:1:{SECOND}"), "in controller.quorum.bootstrap.servers too"),
    ],
)
def test_contradictory_quorum_options_leave_the_directory_unformatted(
    file: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], arguments: tuple[str, ...], words: str
) -> None:
    assert main(["-t", CLUSTER, "-c", file, *arguments]) == 1
    assert words in capsys.readouterr().err
    assert not (tmp_path / "data").exists()
