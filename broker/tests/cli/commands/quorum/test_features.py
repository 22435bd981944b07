"""Tests `tinykraft features` against the output of kafka-features.sh. Tests that change levels use a separate broker.

A feature level is a number in the cluster metadata that switches a format or protocol on; the finalized level is the one in
force. The levels of metadata.version also have release names: 30 is 4.3-IV0.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tinykraft.cli import main as cli
from tinykraft.testing import BrokerProcess

from ...conftest import Run

ELR = "eligible.leader.replicas.version"


@pytest.fixture
def older(tmp_path: Path) -> Iterator[str]:
    """A broker whose directory was formatted with the levels of Kafka 3.9."""
    broker = BrokerProcess(directory=tmp_path)
    settings = [f"--override={name}={value}" for name, value in broker.settings.items()]
    assert cli.main(["format", "-t", "older", "--release-version", "3.9", *settings]) == 0
    with broker:
        yield broker.bootstrap_servers


def finalized(run: Run, server: str) -> dict[str, str]:
    """Return the finalized level of each feature, from the output of `features describe`."""
    return {line.split()[1]: line.split()[7] for line in run("features", "describe", server=server).lines}


@pytest.mark.ci
def test_levels_are_raised_and_lowered(run: Run, older: str) -> None:
    def result(*arguments: str) -> tuple[int, list[str], str]:
        found = run("features", *arguments, server=older)
        return found.status, found.lines, found.err.removeprefix("tinykraft features: ").strip()

    before = {ELR: "0", "kraft.version": "0", "metadata.version": "3.9-IV0", "transaction.version": "0"}
    before |= {"group.version": "0", "share.version": "0"}
    # Neither a dry run nor a request with one unsupported feature changes anything.
    level_1 = ("--feature", "transaction.version=1")
    assert result("upgrade", *level_1, "--dry-run") == (0, ["transaction.version can be upgraded to 1."], "")
    status, lines, error = result("upgrade", *level_1, "--feature", "streams.version=1")
    assert (status, error) == (1, "2 out of 2 operation(s) failed.")
    assert [line.partition(". ")[0] for line in lines] == [
        "Could not upgrade streams.version to 1",
        "Could not upgrade transaction.version to 1",
    ]
    assert lines[1].endswith("Local controller 1 does not support this feature.")
    assert finalized(run, older) == before
    # An upgrade to a release raises all features but two, and says why it leaves those.
    assert result("upgrade", "--release-version", "4.3") == (
        0,
        [
            f"{ELR} was upgraded to 1.",
            "group.version was upgraded to 1.",
            "metadata.version was upgraded to 30.",
            "share.version was upgraded to 1.",
            "transaction.version was upgraded to 2.",
        ],
        "left at 0, since the brokers lack them: streams.version\n"
        "tinykraft features: left at 0, since there is no way back: kraft.version; --feature raises it",
    )
    # Downgrades succeed with a warning, except for that of metadata.version.
    warning = "Warning: transaction.version: at level 1, a late request of a producer can reach its next transaction"
    assert result("downgrade", *level_1) == (0, ["transaction.version was downgraded to 1."], warning)
    status, lines, warning = result("disable", "--feature", ELR)
    assert (status, lines) == (0, [f"{ELR} was disabled."]) and warning.startswith(f"Warning: {ELR}: at level 0")
    status, lines, _ = result("downgrade", "--metadata", "4.2", "--unsafe", "--dry-run")
    assert (status, lines[1].partition(". ")[0]) == (1, "Can not downgrade metadata.version to 29")
    assert finalized(run, older) == before | {
        "metadata.version": "4.3-IV0",
        "transaction.version": "1",
        "group.version": "1",
        "share.version": "1",
    }


def test_a_node_is_described_in_columns(run: Run, controller_address: str) -> None:
    found = run("features", "describe", "--node-id", "1", server=controller_address, option="--bootstrap-controller")
    assert found.out.splitlines()[3].rpartition(" ")[0] == (
        "Feature: metadata.version                          SupportedMinVersion: 3.3-IV3          "
        "SupportedMaxVersion: 4.3-IV0          FinalizedVersionLevel: 4.3-IV0          Epoch:"
    )


def test_features_can_be_changed_through_a_controller(run: Run, controller_address: str) -> None:
    arguments = ("disable", "--feature", "transaction.version", "--dry-run")
    found = run("features", *arguments, server=controller_address, option="--bootstrap-controller")
    assert (found.status, found.lines) == (0, ["transaction.version can be disabled."])


def test_releases_and_dependencies_need_no_broker(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["features", "version-mapping", "--release-version", "4.0.1"]) == 0
    assert cli.main(["features", "feature-dependencies", "--feature", f"{ELR}=1", "--feature", "metadata.version=17"]) == 0
    assert capsys.readouterr().out.splitlines() == [
        "metadata.version=25 (4.0.1)",
        *("kraft.version=1", "transaction.version=2", "group.version=1", f"{ELR}=0", "share.version=0", "streams.version=0"),
        *(f"{ELR}=1 requires:", "    metadata.version=23 (4.0-IV1)", "metadata.version=17 (3.7-IV2) has no dependencies."),
    ]


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("upgrade", "You must specify at least one feature to upgrade"),
        ("upgrade --feature a", "Can't parse feature=level string a: equals sign not found."),
        ("upgrade --feature a=32768", "unable to parse 32768 as a short."),
        ("upgrade --feature =1", "'' is not the name of a feature"),
        ("upgrade --feature a=1 --feature a=2", "Feature a was specified more than once."),
        ("upgrade --release-version 4.3 --feature a=1", "Can not specify `release-version` with other feature flags."),
        ("upgrade --release-version 2.8", "Unknown metadata.version '2.8'. Supported metadata.version are: 3.3-IV3, 3.4-IV0"),
        ("upgrade --unsafe --feature a=1", "--unsafe does not go with upgrade"),
        ("disable --feature a=0", "disable takes the name of a feature without a level"),
        ("describe --node-id -1", "Invalid node id -1: must be non-negative."),
        ("describe --node-id 7", "node 7 is not available; these are: 1"),
        ("feature-dependencies", "needs --feature"),
        ("feature-dependencies --feature a=1", "Unknown feature: a"),
        ("feature-dependencies --feature metadata.version=3", "Unknown metadata.version 3"),
        ("feature-dependencies --feature group.version=2", "No feature:group.version with feature level 2"),
    ],
)
def test_invalid_options_are_rejected(run: Run, arguments: str, error: str) -> None:
    found = run("features", *arguments.split())
    assert (found.status, found.out) == (1, "")
    assert error in found.err
