"""The supervisor's security steps: it writes secrets before any process starts, grants ACLs, and renews certificates."""

import time
from collections.abc import Callable

from board_cli.deployment import kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.securing import secure_setting

RENEW_SECONDS = 24 * 3600
RETRY_SECONDS = 600


class Security:
    """Secures the board of `board up`. Imports are lazy, so that an unsecured board loads no cryptography or ACL code."""

    def __init__(self, layout: Layout, say: Callable[[str], None]) -> None:
        self._layout, self._say = layout, say
        self._renew_at = 0.0  # This is wall-clock time, because certificates also age while a machine sleeps.
        self._tuning: dict[str, str] = {}  # The operator's client properties (BOARD_KAFKA_CONFIG) that are not about security.

    def prepare(self) -> None:
        """Store whether the board is secured, and write its secrets. Raises OSError, or CliError for bad client properties."""
        secure_setting.store(self._layout.paths.public_key_file.parent, is_secure=self._layout.secure)
        if self._layout.secure:
            if self._layout.kafka_config and not self._layout.external_broker:
                self._tuning = kafka_clients.read(self._layout.kafka_config).tuning()
            self._write_secrets()
        kafka_clients.use(self._layout)  # This process's own Kafka clients now use those secrets.

    def grant_or_check_acls(self, raise_if_stopped: Callable[[], None]) -> None:
        """Grant the ACLs on the board's own brokers, or check them on external ones. Raises CliError if either fails."""
        layout = self._layout
        if layout.has_secured_brokers or (layout.external_broker and layout.kafka_config):
            from board_cli.securing import acls  # noqa: PLC0415 - see the class

            grant_or_check = acls.grant if layout.has_secured_brokers else acls.require
            grant_or_check(layout.bootstrap_servers, raise_if_stopped)

    def tick(self) -> None:
        """Renew the certificates if that is due. The supervisor calls this from its main loop."""
        if self._layout.has_secured_brokers and time.time() >= self._renew_at:
            try:
                self._write_secrets()
            except OSError as error:
                self._renew_at = time.time() + RETRY_SECONDS
                self._say(f"warning: the certificates could not be renewed: {error}; trying again in ten minutes")

    def _write_secrets(self) -> None:
        from board_cli.securing import files  # noqa: PLC0415 - see the class

        files.write(self._layout.secrets, (HOST, "localhost") if self._layout.has_secured_brokers else (), self._tuning)
        self._renew_at = time.time() + RENEW_SECONDS
