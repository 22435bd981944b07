"""The deployment of `./board up`: a supervisor runs the processes, and everything is stored in one data directory."""

import shlex
from pathlib import Path

from board_cli.deployment import first_location, uploads_record
from board_cli.deployment.interface import Deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import PORT_BASE
from board_cli.installation import PROGRAM
from board_cli.services import Service


class LocalDeployment(Deployment):
    has_supervisor = True
    has_database_files = True
    records_bucket = True

    def layout(self, data: Path) -> Layout:
        return Layout(data)

    def drill_layout(self, layout: Layout) -> Layout:
        return layout

    def key_directories(self, layout: Layout) -> tuple[Path, Path]:
        directory = layout.paths.public_key_file.parent
        return directory, directory

    def broker_directories(self, layout: Layout) -> list[Path]:
        broker_ids = list(layout.broker_ids)
        # The directory of a removed broker is deleted only after the broker has stopped.
        removing = layout.membership.removing
        if removing is not None and removing not in broker_ids:
            broker_ids.append(removing)
        return [layout.broker_directory(broker_id) for broker_id in broker_ids]

    def bucket(self, layout: Layout) -> str:
        return uploads_record.read(layout.data).bucket

    def has_never_started(self, layout: Layout, service: Service) -> bool:
        return not layout.paths.database_file(service).parent.exists()

    def lacks_database(self, layout: Layout, service: Service) -> bool:
        return not layout.paths.database_file(service).exists()

    def outlives_command(self, path: Path) -> bool:
        return True

    def piped_command(self, arguments: str) -> str:
        return arguments

    def import_command(self, export: Path | None) -> str:
        file = shlex.quote(str(export)) if export else "FILE"
        return f"{PROGRAM} import --data NEW {file}"

    def unreadable_backup_remedy(self) -> str:
        return "name a file that the command backup has written"

    def start_after_restore(self) -> list[str]:
        return [
            f"    {PROGRAM} up",
            "set its variables first, such as BOARD_SMTP_URL; also BOARD_PUBLIC_URL, unless the board remembers it",
            f"beside a running board, add other ports, such as --port-base {PORT_BASE + 10000}",
        ]

    def start_new_service(self) -> list[str]:
        return [f"    {PROGRAM} down && {PROGRAM} up", "or, under Compose", "    docker compose up --build --wait"]

    def prepare_database(self, layout: Layout, service: Service) -> None:
        layout.paths.database_file(service).parent.mkdir(exist_ok=True)

    def record_restore(self, layout: Layout, bucket: str) -> None:
        first_location.note_unknown(layout.data)  # Marks the board as a copy, if the backup does not say where it came from.
        if bucket:
            uploads_record.write(layout.data, uploads_record.Record(bucket, directory=str(layout.data)))
