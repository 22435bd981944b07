"""Names the files and directories in a board's data directory. It reads and writes none of them.

A "drill" is a failure experiment, and "the console" is the Kafka admin pages of the service web.
"""

from dataclasses import dataclass
from pathlib import Path

from board_cli.services import Service


@dataclass(frozen=True)
class DataPaths:
    """The paths that depend only on the data directory, and on no other option of the board."""

    data: Path

    @property
    def state_file(self) -> Path:
        return self.data / "run" / "state.json"

    @property
    def lock_file(self) -> Path:
        return self.data / "run" / "lock"

    def dev_lock_file(self, process: str) -> Path:
        """The lock that `./board dev` holds while it runs this process."""
        return self.data / "run" / f"dev-{process.replace(' ', '-')}"

    @property
    def control_token_file(self) -> Path:
        """The file with the control port's token, which each start replaces."""
        return self.data / "run" / "control-token"

    @property
    def actions_file(self) -> Path:
        """The list of the actions that were started from the console. Web looks for it beside the token."""
        return self.control_token_file.with_name("actions.json")

    @property
    def club_objection_file(self) -> Path:
        """It says why the board was not a learner's own at its last start, and does not exist if it was."""
        return self.data / "run" / "club-objection"

    @property
    def drill_directory(self) -> Path:
        """The lock, the journal and the report of the drills (`board_cli.drills.drill_lock`)."""
        return self.data / "drill"

    @property
    def drill_lock_file(self) -> Path:
        return self.drill_directory / "lock"

    @property
    def drill_journal(self) -> Path:
        return self.drill_directory / "changes.json"

    @property
    def drill_report(self) -> Path:
        return self.drill_directory / "run.jsonl"

    @property
    def import_directory(self) -> Path:
        """Where an import unpacks its archives, while it holds `import_lock`."""
        return self.data / "import"

    @property
    def import_lock(self) -> Path:
        return self.data / "import.lock"

    @property
    def restore_marker(self) -> Path:
        """Exists while a restore fills the directory, and after an interrupted one."""
        return self.data / "restore-unfinished"

    @property
    def republish_marker(self) -> Path:
        """Exists from a restore until the databases' content has been sent to Kafka again (republished)."""
        return self.data / "republish-pending"

    @property
    def unfinished_republish_marker(self) -> Path:
        """Exists while `republish` runs, and after an interruption: Kafka may be repaired by then, but not the read models."""
        return self.data / "republish-unfinished"

    @property
    def cluster_id_file(self) -> Path:
        """The file with the cluster id for brokers that start on empty directories; a single broker needs none."""
        return self.data / "brokers-cluster-id"

    def database_file(self, service: Service) -> Path:
        return self.data / service.name / "db.sqlite3"

    @property
    def ledger_directory(self) -> Path:
        return self.data / "ledger"

    @property
    def log_directory(self) -> Path:
        return self.data / "log"

    def log_file(self, process: str) -> Path:
        return self.log_directory / f"{process.replace(' ', '-')}.log"

    @property
    def public_key_file(self) -> Path:
        return self.data / "keys" / "public.pem"

    @property
    def private_key_files(self) -> dict[str, Path]:
        """The files of the keys that sign tokens and cookies, by the name of their environment variable. Only web gets them."""
        directory = self.public_key_file.parent
        return {"TOKEN_PRIVATE_KEY_FILE": directory / "private.pem", "DJANGO_SECRET_KEY_FILE": directory / "secret"}
