"""Tests of config providers: values such as `${env:NAME}` or `${file:PATH:KEY}`, as Strimzi's properties files use them."""

import ntpath
from pathlib import Path
from types import SimpleNamespace

import pytest
from tinykraft.cli.commands.node.start import load_config
from tinykraft.config import BrokerConfig, ConfigError, providers
from tinykraft_wire.client import config_providers

PROVIDERS = """
node.id=1
config.providers=env, file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern=OWN_.*
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.file.param.allowed.paths=HERE/allowed
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
"""


@pytest.fixture(autouse=True)
def sources(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Create the variables and files that the providers read."""
    monkeypatch.setenv("OWN_ZONE", "north")
    monkeypatch.setenv("OTHER_ZONE", "south")
    for name in ("allowed", "allowed-not"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "rack.properties").write_text("rack.id = r1\n")
    (tmp_path / "partitions").write_text("3\n")


def load(here: Path, lines: str) -> BrokerConfig:
    """Load a properties file made of `PROVIDERS` and `lines`, in which HERE stands for the directory `here`."""
    (here / "server.properties").write_text((PROVIDERS + lines).replace("HERE", str(here)))
    return load_config(str(here / "server.properties"), [])


def test_each_provider_fills_in_its_values(tmp_path: Path) -> None:
    config = load(
        tmp_path,
        "broker.rack=${env:OWN_ZONE}-${file:HERE/allowed/rack.properties:rack.id}-${nobody:x}\n"
        "num.partitions=${dir:HERE:partitions}",
    )
    assert (config.value("broker.rack"), config.num_partitions, config.without_effect()) == ("north-r1-${nobody:x}", 3, [])


def test_providers_can_be_configured_by_environment_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_CONFIG_PROVIDERS", "env")
    monkeypatch.setenv("KAFKA_CONFIG_PROVIDERS_ENV_CLASS", "org.apache.kafka.common.config.provider.EnvVarConfigProvider")
    assert load_config(None, ["broker.rack=${env:OTHER_ZONE}"]).value("broker.rack") == "south"


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("broker.rack=${env:OWN_NOTHING}", r"broker.rack: \${env:OWN_NOTHING} has no value"),
        ("broker.rack=${env:OTHER_ZONE}", "config.providers.env.param.allowlist.pattern does not allow"),
        ("broker.rack=${file:HERE/allowed/rack.properties:other}", "has no value"),
        ("broker.rack=${file:HERE/allowed/missing:rack.id}", "has no value"),
        ("broker.rack=${file:HERE/allowed-not/rack.properties:rack.id}", "allowed.paths does not allow"),
        ("broker.rack=${file:HERE/allowed/../allowed-not/rack.properties:rack.id}", "allowed.paths does not allow"),
        ("broker.rack=${dir:HERE/allowed:../partitions}", "has no value"),
        ("broker.rack=${env:OWN_ZONE}\nconfig.providers.env.param.allowlist.pattern=*", "is not a regular expression"),
        ("broker.rack=${env:OWN_ZONE}\nconfig.providers.env.class=org.example.Vault", "Vault is not supported: it takes"),
    ],
)
def test_a_value_that_cannot_be_filled_in_is_refused(tmp_path: Path, lines: str, problem: str) -> None:
    with pytest.raises(ConfigError, match=problem):
        load(tmp_path, lines)


@pytest.mark.parametrize("prefix", ["", "listener.name.plaintext."])
def test_a_secret_for_a_mistyped_name_is_not_shown(tmp_path: Path, prefix: str) -> None:
    (line,) = load(tmp_path, prefix + "ssl.key.pass=${env:OWN_ZONE}").without_effect()
    assert ("ssl.key.pass is ignored" in line, "north" in line) == (True, False)


def test_derived_settings_use_the_provided_value(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OWN_ID", "1")
    monkeypatch.setenv("OWN_LISTENERS", "PLAINTEXT://127.0.0.1:19092,CONTROLLER://127.0.0.1:19093")
    assert load(tmp_path, "broker.id=${env:OWN_ID}").node_id == 1
    without_file = load_config(None, [*PROVIDERS.strip().splitlines(), "listeners=${env:OWN_LISTENERS}"])
    assert without_file.value("controller.quorum.voters") == ("1@127.0.0.1:19093",)


def test_a_file_that_cannot_be_read_is_named_with_the_reason(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="allowed: Is a directory"):
        load(tmp_path, "broker.rack=${dir:HERE:allowed}")


def test_allowed_paths_understand_the_drives_and_backslashes_of_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config_providers, "os", SimpleNamespace(path=ntpath))
    settings = {"config.providers": "dir", "config.providers.dir.class": providers.DIRECTORY}
    settings["config.providers.dir.param.allowed.paths"] = r"C:\allowed"

    def path_read_for(value: str) -> str:
        return providers.Providers(settings | {"broker.rack": value}, {}, lambda path: path).resolved()["broker.rack"]

    assert path_read_for(r"${dir:C:\allowed\sub:rack}") == r"C:\allowed\sub\rack"
    with pytest.raises(ConfigError, match="does not allow"):
        path_read_for(r"${dir:C:\allowed/sub\..\..:rack}")
    with pytest.raises(ConfigError, match="has no value"):
        path_read_for(r"${dir:C:\allowed:..\rack}")
