"""Tests of storing pictures and data exports in an S3 bucket of a real MinIO or rclone: erasure, failures and moves.

A purge calls `removing.erase_unused` and `export_files.erase`, which must also delete old object versions, but no "foreign"
objects, which the site did not write. `minio.keys(bucket)` lists every key that has a version or a delete marker left.
`operations.probe` writes, reads and deletes a test file, and the `uploads` command manages the storage.

`photo()` is a test JPEG, and `shows_scene()` checks that an image shows it.
"""

import json
import socket
import tempfile
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.club.personal import export_files
from board_web.club.personal.models import Export
from board_web.forum.pictures import adding, inventory, removing
from board_web.forum.pictures.models import Picture
from board_web.shared.uploads import locations, operations
from django.core.exceptions import ImproperlyConfigured
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import SimpleUploadedFile, UploadedFile
from django.core.management import CommandError, call_command
from page_visitor import Visitor
from peers import rclone
from peers.minio import Minio, minio_fixture  # noqa: F401
from photos import opened, photo, shows_scene
from servicekit.outbox.publishing import now
from servicekit.upkeep.erasing.waiting import NotErased
from tinykraft.testing.ports import free_ports

pytestmark = pytest.mark.ci
NAME = f"pictures/7/{'a' * 24}-64x48.jpg"  # A valid storage name: pictures/OWNER/ID-SIZE.jpg


def use_bucket(settings: Any, bucket: str) -> None:
    """Make the key prefix "b/" in this bucket the default storage."""
    settings.STORAGES = settings.STORAGES | {"default": locations.bucket_settings(f"s3://{bucket}/b")}


@pytest.fixture
def bucket(minio: Minio, settings: Any) -> str:
    """Create a versioned bucket, make it the default storage, and return its name."""
    use_bucket(settings, name := minio.new_bucket(versioned=True))
    return name


@pytest.fixture
def mina(join: Callable[..., Visitor]) -> Visitor:
    return join("mina", language="en")


def add_picture(visitor: Visitor) -> Picture:
    with tempfile.TemporaryFile(buffering=0) as file:
        size = file.write(photo())
        file.seek(0)
        return adding.picture_add(User.objects.get(id=visitor.id), UploadedFile(file, "a.jpg", size=size))


@pytest.mark.parametrize("url", ["s3://", "s3:/bucket", "gs://bucket", "s3://host:9000/b", "s3://abc/../x", "s3://a:hush@abc"])
def test_a_bad_url_is_refused_without_showing_a_password(url: str) -> None:
    with pytest.raises(ImproperlyConfigured, match="s3://bucket/prefix") as refusal:
        operations.storage_at(url)
    assert "hush" not in str(refusal.value)


def test_missing_s3_extra_is_reported_with_the_install_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(locations, "find_spec", lambda name: None)
    with pytest.raises(ImproperlyConfigured, match=r"pip install .*\[s3\]"):
        locations.bucket_settings("s3://bucket")


@pytest.mark.full
def test_files_are_served_by_web_and_erased_with_all_versions(
    minio: Minio, bucket: str, mina: Visitor, guest: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    picture = add_picture(mina)
    response = mina.client.get(picture.address.path)
    content = response.getvalue()
    assert shows_scene(opened(content)) and int(response["Content-Length"]) == len(content)
    assert guest.client.get(picture.address.path).status_code == 404
    # Prepare an export of the member's data, which is also stored in the bucket.
    export_files.request(picture.owner)
    export_files.prepare(Export.objects.get())
    assert json.loads(mina.client.get("/settings/export/file").getvalue())["pictures"][0]["base64"]

    # Add foreign objects, and a second version of every object. Three days later the purge must leave only the foreign ones.
    foreign = {f"b/pictures/{mina.id}/holiday.jpg", "b/exports/sales.json", f"b2/{NAME}"}
    for key in minio.keys(bucket) | foreign:
        minio.client.put_object(Bucket=bucket, Key=key, Body=b"another version")
    monkeypatch.setattr(removing, "now", lambda: now() + timedelta(days=3))
    removing.erase_unused(now())
    export_files.erase(now())
    assert minio.keys(bucket) == foreign


@pytest.mark.full
def test_an_outage_is_503_and_only_a_lost_file_is_404(bucket: str, mina: Visitor, settings: Any) -> None:
    kept, lost = add_picture(mina), add_picture(mina)
    default_storage.delete(name := lost.file_name(lost.address.path))
    assert mina.client.get(lost.address.path).status_code == 404
    assert inventory.missing(default_storage) == {name: lost.id}
    call_command("uploads", "forget")  # Deletes the rows whose files are missing.
    # A missing bucket is an outage, so its files do not count as lost and their rows stay.
    use_bucket(settings, "no-such-bucket")
    assert mina.client.get(kept.address.path).status_code == 503
    with pytest.raises(CommandError, match="create the bucket"):
        call_command("uploads", "forget")
    assert list(Picture.objects.all()) == [kept]


def test_an_upload_that_another_replica_has_finished_stays(bucket: str, mina: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    insert = adding._insert
    # Insert the row twice, as if another web process had stored the same upload first.
    monkeypatch.setattr(adding, "_insert", lambda picture: (insert(picture), insert(picture)))
    assert shows_scene(opened(mina.client.get(add_picture(mina).address.path).getvalue()))


@pytest.mark.full
@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("AWS_SECRET_ACCESS_KEY", "wrong", "check AWS_ACCESS_KEY_ID"),
        ("AWS_ACCESS_KEY_ID", "", "needs credentials"),
        ("AWS_ENDPOINT_URL", "127.0.0.1:{port}", "Invalid endpoint"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:{port}", "does not answer"),
    ],
)
def test_a_wrong_setting_is_explained(bucket: str, monkeypatch: Any, variable: str, value: str, message: str) -> None:
    monkeypatch.setenv(variable, value.format(port=free_ports(1)[0]))
    with pytest.raises(CommandError, match=message):
        call_command("uploads", "check")


@pytest.mark.full
def test_a_timeout_opens_the_circuit_breaker(bucket: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"READ_TIMEOUT_SECONDS": 0.05, "ATTEMPTS": 1, "BREAKER_OPEN_SECONDS": 3600}.items():
        monkeypatch.setattr(f"board_web.shared.uploads.bucket.{name}", value)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{silent.getsockname()[1]}")
        # The first request waits for its timeout. The second fails at once, because the breaker is open.
        for message in ("Read timeout", "has just timed out"):
            with pytest.raises(OSError, match=message):
                default_storage.open(NAME)


@pytest.mark.parametrize("versioned", [False, True])
def test_credentials_that_cannot_list_versions_delete_only_in_an_unversioned_bucket(minio: Minio, versioned: bool) -> None:
    storage: Any = operations.storage_at(f"s3://{minio.new_bucket(versioned=versioned)}")

    def deny(**_: object) -> None:
        raise minio.client.exceptions.ClientError({"Error": {"Code": "AccessDenied"}}, "ListObjectVersions")

    storage.connection.meta.client.meta.events.register("before-call.s3.ListObjectVersions", deny)
    if versioned:
        with pytest.raises(OSError, match="their versions"):
            operations.probe(storage)
    else:
        operations.probe(storage)
        assert not minio.keys(storage.bucket_name)


@pytest.mark.full
def test_a_move_replaces_a_partial_copy_and_refuses_its_own_source(minio: Minio, bucket: str, tmp_path: Path) -> None:
    default_storage.save(NAME, ContentFile(b"whole"))
    # The target already has a partial copy, as after an interrupted move.
    operations.storage_at(str(tmp_path)).save(NAME, ContentFile(b"wh"))
    with pytest.raises(CommandError, match="same place"):
        call_command("uploads", "move", "--to", f"s3://{bucket}/b/")
    call_command("uploads", "move", "--to", str(tmp_path))
    assert (tmp_path / NAME).read_bytes() == b"whole" and not minio.keys(bucket)


@pytest.mark.full
def test_an_attachment_is_served_copied_and_erased(minio: Minio, bucket: str, mina: Visitor, tmp_path: Path) -> None:
    mina.post("/b/free/new", board="free", title="회의", content="", files=SimpleUploadedFile("회의록.hwp", b"minutes"))
    assert mina.client.get(Picture.objects.get().address.path).getvalue() == b"minutes"
    call_command("uploads", "copy", to=str(tmp_path))
    assert [path.read_bytes() for path in tmp_path.rglob("*.hwp")] == [b"minutes"]
    removing.remove_files_of(int(mina.id))
    assert not minio.keys(bucket)


@pytest.mark.full
def test_a_purge_erases_what_is_behind_a_delete_marker_unless_a_picture_needs_it(
    minio: Minio, bucket: str, mina: Visitor
) -> None:
    picture = add_picture(mina)
    # Hide four objects behind delete markers. The picture's file and the foreign object must keep their old versions. The picture
    # and the export that have no database row must be erased.
    surviving_keys = minio.keys(bucket) | {"b/exports/sales.json"}
    for key in surviving_keys | {f"b/pictures/{mina.id}/{'a' * 24}-64x48.jpg", f"b/exports/{'a' * 32}.json"}:
        minio.client.put_object(Bucket=bucket, Key=key, Body=b"an old version")
        minio.client.delete_object(Bucket=bucket, Key=key)
    removing.erase_unused(now())
    export_files.erase(now())
    assert minio.keys(bucket) == surviving_keys and list(Picture.objects.all()) == [picture]


@pytest.mark.full
def test_no_purge_succeeds_while_the_bucket_keeps_a_deleted_file(
    minio: Minio, bucket: str, mina: Visitor, monkeypatch: Any
) -> None:
    picture = add_picture(mina)
    with monkeypatch.context() as patch:
        # The bucket reports success without deleting anything.
        patch.setattr(default_storage.connection.meta.client, "delete_object", lambda **_: {})
        with pytest.raises(OSError, match="after its deletion"):
            removing.remove(picture)
    # The file is now a stray: it has no row. A young stray may be an upload in progress, so the purge neither deletes it nor
    # reports success until STRAY_RETENTION has passed.
    with pytest.raises(NotErased, match=f"{picture.id}.* purge again"):
        removing.erase_unused(now())
    monkeypatch.setattr(removing, "now", lambda: now() + removing.STRAY_RETENTION)
    removing.erase_unused(now())
    assert not minio.keys(bucket)


@pytest.mark.parametrize(
    ("variables", "profile", "expected"),
    [
        ({}, "", "when_required"),
        ({"AWS_REQUEST_CHECKSUM_CALCULATION": ""}, "", "when_required"),
        ({"AWS_REQUEST_CHECKSUM_CALCULATION": "when_supported"}, "", "when_supported"),
        ({}, "request_checksum_calculation = when_supported", "when_supported"),
        ({"AWS_ENDPOINT_URL": ""}, "endpoint_url = http://127.0.0.1:1", "when_required"),
    ],
    ids=["default", "empty variable", "enabled by variable", "enabled by profile", "endpoint in profile"],
)
def test_non_aws_server_gets_no_checksums_unless_the_operator_wants_them(
    minio: Minio, variables: dict[str, str], profile: str, expected: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Many S3 servers reject or mishandle boto3's optional checksums. "when_required" turns those off."""
    (tmp_path / "config").write_text(f"[default]\n{profile}\n")
    for name, value in (variables | {"AWS_CONFIG_FILE": str(tmp_path / "config")}).items():
        monkeypatch.setenv(name, value)
    storage: Any = operations.storage_at("s3://bucket")
    assert storage._create_session()._session.get_config_variable("request_checksum_calculation") == expected


def test_files_are_stored_listed_and_erased_on_rclone_over_https(minio: Minio, monkeypatch: Any, tmp_path: Path) -> None:
    files, content = tmp_path / "files", photo()
    (files / "bucket").mkdir(parents=True)
    with rclone.serving(files) as variables:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        storage: Any = operations.storage_at("s3://bucket/b")
        operations.probe(storage)
        storage.save(NAME, ContentFile(content))
        assert (files / "bucket/b" / NAME).read_bytes() == content
        with storage.open(NAME) as file:
            assert file.read() == content
        # `hidden` lists deleted files of which the bucket still keeps a version.
        assert list(operations.walk(storage)) == [NAME] and not operations.hidden(storage, "pictures")
        storage.delete(NAME)
        storage.connection.meta.client.close()
    assert not [path for path in files.rglob("*") if path.is_file()]
