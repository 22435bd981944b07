"""A test cluster of three broker processes, each with its own host (network namespace) and disk."""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from types import TracebackType

from hosts.disks import Disk
from hosts.namespaces import run
from hosts.network import Host, Network
from tinykraft.config.definitions import BROKER_SETTINGS
from tinykraft.testing.cluster import Cluster

CLIENT_PORT, CONTROLLER_PORT = 9092, 9093
FLUSH_MESSAGES = "log.flush.interval.messages"
# Other test clusters do not fsync. These have the default of `tinykraft start`, because their disks lose power.
SHIPPED_FSYNC = {setting.name: str(setting.default) for setting in BROKER_SETTINGS if setting.name == FLUSH_MESSAGES}


class ClusterOnHosts(Cluster):
    """The nodes know each other by the names of their hosts, `broker-1` to `broker-3`.

    With `advertises_addresses`, a broker tells clients and other brokers its IP address instead of its name.
    """

    def __init__(self, network: Network, overrides: Mapping[str, str], *, advertises_addresses: bool = False) -> None:
        self.network, self._advertises_addresses = network, advertises_addresses
        super().__init__(3, {**SHIPPED_FSYNC, **overrides}, network.directory)
        self.disks = {node_id: Disk(self.directory / str(node_id) / "disk") for node_id in self.ids}
        for node_id, disk in self.disks.items():
            self.brokers[node_id].data = disk.path / "data"

    def host(self, node_id: int) -> Host:
        return self.network.host(f"broker-{node_id}")

    def address_of(self, node_id: int) -> str:
        return f"{self.host(node_id).name}:{CLIENT_PORT}"

    def _role_settings(self, node_id: int) -> dict[str, str]:
        host = self.host(node_id)
        return {
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://:{CLIENT_PORT},CONTROLLER://:{CONTROLLER_PORT}",
            "advertised.listeners": f"PLAINTEXT://{host.address if self._advertises_addresses else host.name}:{CLIENT_PORT}",
        }

    def _quorum_settings(self, node_id: int) -> dict[str, str]:
        return {"controller.quorum.voters": ",".join(f"{voter}@{self.host(voter).name}:{CONTROLLER_PORT}" for voter in self.ids)}

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(map(self.address_of, self.ids))

    @property
    def healthiest_servers(self) -> str:
        return self.bootstrap_servers

    def __enter__(self) -> "ClusterOnHosts":
        try:
            self.start(*self.ids)
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for node_id in self.ids:
            self.brokers[node_id].kill()
            self.disks[node_id].remove()

    def start(self, *node_ids: int) -> None:
        def start_on_host(node_id: int) -> None:
            with self.host(node_id).entered():
                self.brokers[node_id].start()

        with ThreadPoolExecutor(len(node_ids)) as pool:
            list(pool.map(start_on_host, node_ids))

    def stop_all(self) -> None:
        self._all(self.stop)

    def move(self, node_id: int) -> None:
        """Let a node's host vanish without closing a connection, and start the node with its disk under a new address."""
        self.network.silence(self.host(node_id))
        self.kill(node_id)
        self.network.replace(self.host(node_id).name)
        self._settings[node_id].update(self._role_settings(node_id))
        self.start(node_id)

    def cut_power(self, *node_ids: int) -> None:
        """End these nodes at once. They lose what they have not fsynced, and no peer is told that their connections are gone."""
        for node_id in node_ids:
            self.pause(node_id)
        for node_id in node_ids:
            self.network.silence(self.host(node_id))
            self.disks[node_id].cut_power()
        self.kill(*node_ids)
        for node_id in node_ids:
            self.disks[node_id].restore_power()
            # A restarted kernel has forgotten its connections, and would not go on sending their last packets.
            with self.host(node_id).entered():
                run("ss", "--kill", "--tcp", "state", "all")

    def log_lines(self, text: str) -> list[str]:
        """Return the lines of all nodes' logs that contain `text`."""
        return [line for broker in self.brokers.values() for line in broker.log_path.read_text().splitlines() if text in line]
