"""The order in which a board starts. The steps themselves are in the package `board_cli.running.startup`.

Processes start in stages: 0 is the brokers and Valkey, 1 the workers, 2 the web servers and jobs. In low-memory mode, each
service is one process in stage 2. If a step fails, the supervisor stops what has been started.
"""

from board_cli.deployment import address, clubs, first_location
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.clients import queues
from board_cli.running.processes.forks import Forks
from board_cli.running.startup import feature_levels, quorum_addresses, stores, valkey_choice, valkey_repair
from board_cli.running.startup.preconditions import CLUSTER_FILE, check_ports
from board_cli.running.startup.steps import Check, Say, run_in_fork
from board_cli.services import SERVICES
from board_cli.supervisor.children import Children
from board_cli.supervisor.monitoring import Monitor
from board_cli.supervisor.security import Security
from board_cli.upkeep import republishing


class Starter:
    """Takes a board from a locked data directory to ready processes."""

    def __init__(
        self,
        layout: Layout,
        say: Say,
        *,
        children: Children,
        forks: Forks,
        monitor: Monitor,
        security: Security,
        raise_if_stopped: Check,
    ) -> None:
        self._layout = layout
        self._say = say
        self._children = children
        self._forks = forks
        self._monitor = monitor
        self._security = security
        self._raise_if_stopped = raise_if_stopped
        self.log_warnings: list[str] = []  # Where the Kafka log and the databases disagreed at the start.

    def start(self) -> None:
        """Start each stage and wait until it is ready. Keys, tables and topics are created in stage 0, before any service."""
        check_ports(self._layout)
        valkey = valkey_choice.choose(self._layout.data, self._say)  # Without a usable server, nothing is started or changed.
        valkey_repair.repair(self._layout.data / "valkey", valkey.path)
        has_earlier_log = (self._layout.data / CLUSTER_FILE).exists() and not self._layout.paths.republish_marker.exists()
        self._prepare_data_directory()
        self._prepare_children()
        for stage in sorted({child.spec.stage for child in self._children}):
            self._start_stage(stage)
            if stage == 0:
                self._prepare_services()
            self._monitor.wait_ready()
            if stage == 0:
                self._say(f"creating topics on {self._layout.bootstrap_servers}")
                run_in_fork(self._set_up_cluster, self._monitor.during("creating topics"), self._say)
                feature_levels.raise_levels(self._layout, self._monitor.during("checking the feature levels"), self._say)
                if has_earlier_log:  # Before the services start, this adds nothing to the board's peak memory.
                    self._check_log()
        self._forks.close_startup_servers()
        quorum_addresses.after_start(self._layout)
        run_in_fork(self._spread_leaders, self._monitor.during("electing leaders"), self._say)
        if self._layout.paths.republish_marker.exists():  # After a restore, the log is refilled from the databases.
            # With `tick`, a worker that dies meanwhile is started again.
            republishing.repair(self._layout, self._say, check=self._monitor.tick)
            self._layout.paths.republish_marker.unlink(missing_ok=True)

    def _prepare_data_directory(self) -> None:
        self._security.prepare()  # Writes the secrets of a secured board.
        stores.name_cluster(self._layout)
        stores.prepare_recovery(self._layout)
        quorum_addresses.before_start(self._layout)
        self._children.membership = self._layout.membership
        first_location.note(self._layout.data, self._layout.port_base)  # Lets a later start recognise a copied directory.
        address.store(self._layout.data, self._layout.port_base, self._layout.public_url)
        clubs.remember_objection(self._layout)

    def _prepare_children(self) -> None:
        """Create the children, and start the fork servers, which import modules once so that their forks share memory."""
        self._children.create()
        if any(child.spec.forked for child in self._children):
            self._forks.begin()
        self._forks.prepare([child.spec for child in self._children if child.spec.stage == 0])
        self._children.save_state()

    def _start_stage(self, stage: int) -> None:
        for child in self._children:
            if child.spec.stage == stage:
                self._say(f"starting {child.spec.name}")
                self._children.start(child)

    def _prepare_services(self) -> None:
        """Make the services' keys, fork servers and tables. This needs no broker, so it runs while the brokers start."""
        stores.make_keys(self._layout, self._monitor.during("making the keys"), self._forks.fork)
        # This must follow `make_keys`, because the Django settings read the keys.
        self._forks.prepare([child.spec for child in self._children if child.spec.stage > 0])
        for service in SERVICES.values():
            if service.database:
                self._say(f"migrating {service.name}")
                stores.migrate(self._layout, service, self._monitor.during(f"migrating {service.name}"), self._forks.fork)

    def _check_log(self) -> None:
        check = self._monitor.during("checking the log")
        for service in republishing.publishers():
            try:
                problem = stores.log_problem(self._layout, service, check, self._forks.fork)
            except CliError as error:  # The other services would wait as long.
                self._say(republishing.with_program(f"skipping the check of the log, which `board status` also makes: {error}"))
                return
            if problem:
                self.log_warnings.append(f"{service.name}: {republishing.with_program(problem)}")

    def _set_up_cluster(self, say: Say) -> None:
        """Create the topics. Only an external cluster may lack share groups, and then queues jobs in plain topics."""
        from board_cli.running.startup import prepare  # noqa: PLC0415 - only the forked process should load Kafka's client

        servers = self._layout.bootstrap_servers
        self._security.grant_or_check_acls(self._raise_if_stopped)
        queue_topics = queues.classic_topics(servers) if self._layout.external_broker else []
        prepare.create_topics(servers, self._raise_if_stopped, say, queue_topics, is_stopped=True)
        self._security.grant_or_check_acls(self._raise_if_stopped)  # Rights on a topic can be checked only once it exists.
        if queue_topics:
            say("tasks run without share groups: the cluster has none, or grants the board no queue; see docs/operating.md")
        prepare.check_cluster(self._layout)

    def _spread_leaders(self, say: Say) -> None:
        from board_cli.running.startup import prepare  # noqa: PLC0415 - as in `_set_up_cluster`

        prepare.spread_leaders(self._layout, self._raise_if_stopped)
