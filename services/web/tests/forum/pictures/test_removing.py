"""Tests that a file survives when it becomes needed between the check of a deletion and the deletion itself."""

from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.forum.moderation.models import ReportedPicture, ReportedText
from board_web.forum.pictures import attaching, inventory, removing, uses
from board_web.forum.pictures.adding import attachment_add
from board_web.forum.pictures.models import Picture
from board_web.shared.uploads import operations
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import SimpleUploadedFile
from django.core.management import call_command
from servicekit.outbox.publishing import now


@pytest.fixture
def file(join: Any, settings: Any, tmp_path: Path) -> Picture:
    """An attachment whose post was deleted a minute ago."""
    settings.MEDIA_ROOT = tmp_path
    owner = User.objects.create(id=1, name="mina", folded_name="mina", created_at=now())
    attachment_add(owner, SimpleUploadedFile("a.txt", b"minutes"), "a.txt")
    Picture.objects.update(seen_at=now() - timedelta(minutes=1))
    return Picture.objects.defer(None).get()


def stored() -> list[bytes]:
    return [path.read_bytes() for path in Path(default_storage.location).rglob("*.txt")]


def test_a_file_that_is_posted_through_the_api_during_a_purge_stays(file: Picture, services: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(removing, "_require_intact_databases", lambda: services.article(writer_id="1", content=file.address.path))
    removing.erase_unused(now())
    assert stored() == [b"minutes"]


def test_a_file_that_is_posted_after_the_texts_were_read_stays(file: Picture, monkeypatch: Any) -> None:
    def find_nothing(owner: User) -> set[str]:
        attaching.note_posted(owner, SimpleNamespace(cleaned_data={"content": file.address.path}))
        return set()

    monkeypatch.setattr(uses, "ids_used_by", find_nothing)
    removing.erase_unused(now())
    assert stored() == [b"minutes"]


@pytest.mark.parametrize("gets", ["row", "report", "nothing"])
@pytest.mark.parametrize("job", ["strays", "released", "hidden versions"])
def test_a_listed_file_stays_if_it_gets_a_row_or_a_report(file: Picture, monkeypatch: Any, job: str, gets: str) -> None:
    name = file.file_name(file.address.path)

    def listing(result: Any) -> Any:
        if gets == "row":
            file.save()
        elif gets == "report":
            ReportedPicture.objects.create(text=ReportedText.objects.create(), picture_id=file.id, owner_id=1)
        return result

    Picture.objects.all().delete()
    if job == "hidden versions":
        monkeypatch.setattr(removing, "hidden", lambda *_: listing([name]))
        removing.erase_unused(now())
    else:
        monkeypatch.setattr(removing, "listed", lambda *arguments: listing(operations.listed(*arguments)))
        if job == "strays":
            removing.remove_files_of(1, before=now() + timedelta(hours=1))
        else:
            removing.remove_released(1, {file.id})
    assert stored() == ([] if gets == "nothing" else [b"minutes"])


def test_a_file_that_has_moved_is_not_forgotten_as_missing(file: Picture, monkeypatch: Any) -> None:
    monkeypatch.setattr(inventory, "missing", lambda storage: {f"pictures/2/{file.id}.txt": file.id})
    call_command("uploads", "forget")
    assert stored() == [b"minutes"]


def test_a_file_stays_until_its_replacement_is_complete(file: Picture) -> None:
    class Failing(ContentFile):
        def chunks(self) -> Any:
            yield b"age"
            raise OSError("the disk is full")

    name = file.file_name(file.address.path)
    with pytest.raises(OSError, match="full"):
        operations.replace(default_storage, name, Failing(b""))
    assert stored() == [b"minutes"]
    operations.replace(default_storage, name, ContentFile(b"agenda"))
    assert stored() == [b"agenda"] and default_storage.exists(name)
