"""The chart with its default values in a real cluster: upgrades, lost pods and scaling under load, and the Jobs.

A `Release` is the Helm release in a namespace of its own. `inside` runs a command in the chart's pod for operator commands, and
`verify` checks there that the services' data agree with each other. `upgrade` is `helm upgrade --set`.
load.py describes the load.
"""

import re

import pytest
from kubernetes.load import NO_ERROR, VISITOR, under_load
from kubernetes.release import CHART, Release

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]
BOOTSTRAP = "--bootstrap-server=board-broker:9092"


@pytest.fixture(scope="module")
def release(empty_release: Release) -> Release:
    empty_release.kubectl("label", "namespace", empty_release.namespace, "pod-security.kubernetes.io/enforce=restricted")
    empty_release.helm("install", "board", CHART, "--wait")
    return empty_release


def brokers_with_replicas(release: Release) -> set[int]:
    partitions = re.findall(r"Replicas: ([\d,]+)", release.inside("tinykraft", "topics", BOOTSTRAP, "--describe"))
    assert {len(replicas.split(",")) for replicas in partitions} == {3}
    return {int(broker) for replicas in partitions for broker in replicas.split(",")}


def test_a_rolling_upgrade_refuses_no_request_and_keeps_the_secrets(release: Release) -> None:
    def secrets() -> list[object]:
        return [secret["data"] for secret in release.get("secret", "board-keys", "board-passwords")["items"]]

    before, old_pods = secrets(), release.pods("web")
    with under_load(release) as reports:
        release.upgrade("podAnnotations.rolled=once", "env.BOARD_PICTURE_QUOTA_MB=400", "partitions=4")
        release.kubectl("wait", "--for=delete", "pod", *old_pods, "--timeout=120s")
    assert NO_ERROR in reports[0]
    assert "the visitor had 0 failures" in reports[0]
    assert secrets() == before
    assert "PartitionCount: 4" in release.inside("tinykraft", "topics", BOOTSTRAP, "--describe", "--topic=article-topic")


def test_no_write_is_lost_when_each_kind_of_pod_or_a_controllers_volume_is_deleted(release: Release) -> None:
    kinds = ("web", "article", "article-worker", "read-view-worker", "search-worker", "popular-jobs", "valkey", "postgresql")
    with under_load(release):
        for component in (*kinds, "broker"):
            pods = release.pods(component)
            release.kubectl("delete", "pod", pods[-1], "--grace-period=1")
            release.wait_until_ready(component, len(pods))
        release.kubectl("delete", "pvc", "data-board-broker-0", "--wait=false")
        release.kubectl("delete", "pod", "board-broker-0")
        release.wait_until_ready("broker", 3)
    assert "formatted the empty directory" in release.kubectl("logs", "board-broker-0")
    assert not release.inside("tinykraft", "topics", BOOTSTRAP, "--describe", "--under-replicated-partitions")


def test_web_workers_and_brokers_scale_up_and_down(release: Release) -> None:
    workers = [f"services.{name}.workers" for name in ("article", "read-view", "search", "notification")]
    with under_load(release) as reports:
        # The second round brings back a broker that was removed, with its old volume, and still marked to get no new replicas.
        for brokers in (5, 4):
            release.upgrade("services.web.replicas=3", f"kafka.replicas={brokers}", *(f"{worker}=2" for worker in workers))
            assert brokers_with_replicas(release) == set(range(brokers))
            release.inside("python3", "-c", VISITOR, "check")
            release.upgrade("services.web.replicas=2", "kafka.replicas=3", *(f"{worker}=1" for worker in workers))
            assert brokers_with_replicas(release) == {0, 1, 2}
    assert NO_ERROR in reports[0]
    assert "is not registered" in release.inside("tinykraft", "decommission", "3", BOOTSTRAP, "--dry-run")


def test_helm_test_passes_on_both_replicas_and_the_purge_job_erases_its_post(release: Release) -> None:
    """`helm test` writes and deletes a post, whose text stays in Kafka's files until the purge erases deleted content."""

    def files_with_the_post() -> list[str]:
        command = "grep -rlaE 'helm test[0-9a-f]{12}' /var/lib/kafka/data || true"
        return [release.kubectl("exec", pod, "--", "sh", "-c", command) for pod in release.pods("broker")]

    assert release.helm("test", "board", "--logs").count("serves the picture") == 2
    assert all(files_with_the_post())
    assert "purged in" in release.run_cron_job("purge")
    assert not any(files_with_the_post())
    assert "the CronJob board-purge" in release.inside("board", "status")
    release.verify()


def test_the_backup_job_keeps_the_newest_backups(release: Release) -> None:
    release.inside("bash", "-c", "touch /backups/scheduled-2000010{1..7}.zip /backups/mine.zip")
    release.run_cron_job("backup")
    names = release.inside("ls", "/backups").split()
    # Seven scheduled backups are kept, so the new one displaces the oldest. The manual backup stays.
    assert (len(names), names[:2]) == (8, ["mine.zip", "scheduled-20000102.zip"])
    members = release.inside("python3", "-m", "zipfile", "--list", f"/backups/{names[-1]}")
    assert re.findall(r"keys/\S+", members) == ["keys/private.pem", "keys/public.pem", "keys/secret"]
    with pytest.raises(AssertionError, match=r"is not empty.*restoring=true"):
        release.inside("board", "restore", f"/backups/{names[-1]}")


def test_the_staff_commands_work(release: Release) -> None:
    assert "http://127.0.0.1:8000/" in release.inside("board", "invite")
    for command in ("token", "staff", "staff --revoke", "suspend --reason=spam", "suspend --lift", "delete-account --yes"):
        assert release.inside("board", *command.split(), "mina")


def test_a_site_for_members_shows_a_guest_nothing(release: Release) -> None:
    def statuses() -> list[str]:
        script = """if True:
            import os, requests
            paths = {"WEB": "/", "ARTICLE": "/v1/articles", "READ_VIEW": "/v1/articles", "SEARCH": "/v1/search?q=a"}
            for service, path in paths.items():
                print(requests.get(os.environ[f"{service}_URL"] + path, allow_redirects=False, timeout=30).status_code)
        """
        return release.inside("python3", "-c", script).split()

    assert statuses() == ["200"] * 4
    release.upgrade("env.BOARD_READING=members")
    assert release.helm("test", "board", "--logs").count("serves the picture") == 2
    page, *apis = statuses()
    assert page in ("302", "303") and apis == ["401"] * 3
    release.verify()
