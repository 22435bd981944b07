"""The chart as Helm lints and renders it. Nothing is installed.

`objects(*options)` renders the chart with `helm template` and returns the objects by "Kind/name". `pods` returns the pod specs by
component, and `variables` a pod's environment. `EXTERNAL` selects values in which Kafka, PostgreSQL and Valkey (the stores) run
outside the chart. `SERVICES` describes the application's services: whether each has a `database`, periodic `jobs`, or the signing
`keys`.
"""

import re

import pytest
import yaml
from board_cli import __version__
from board_cli.services import ROOT, SERVICES
from kubernetes.release import CHART, run
from kubernetes.rendered import EXTERNAL, containers, objects, pod_templates, pods, variables

# Switches on the chart's optional parts.
OPTIONAL = (
    "--set=ingress.enabled=true,ingress.tlsSecret=tls,publicUrl=https://board.example.org,proxies={10.0.0.0/8},"
    "services.web.autoscaling.maxReplicas=6,services.search.workerAutoscaling.maxReplicas=3"
)


@pytest.mark.parametrize("options", [(), (EXTERNAL, OPTIONAL), ("--set=restoring=true",)], ids=["default", "large", "restoring"])
def test_the_chart_passes_lint(options: tuple[str, ...]) -> None:
    run("helm", "lint", "--strict", CHART, *options)


def test_the_chart_has_the_version_and_the_services_of_the_board() -> None:
    chart, values = (yaml.safe_load((CHART / name).read_text()) for name in ("Chart.yaml", "values.yaml"))
    assert chart["version"] == chart["appVersion"] == __version__
    listed = {name: (service.get("database", False), service.get("jobs", False)) for name, service in values["services"].items()}
    assert listed == {name: (service.database, service.jobs) for name, service in SERVICES.items()}, (
        "update `services` in values.yaml"
    )


def test_the_images_are_those_of_compose_and_ours_are_pulled_only_from_a_named_registry() -> None:
    # Each image has the tag of this version, beside the project's tag under which Compose runs it.
    files = [ROOT / "docker-compose.yml", ROOT / "deploy/compose/infrastructure.yml"]
    text = "".join(path.read_text() for path in files).replace("${BOARD_NUMBER:-}", "")
    built = [name for name in re.findall(rf'tags: \["(board/\S+):{__version__}"\]', text) if f"image: {name}:$" in text]
    used = {(container["image"], container.get("imagePullPolicy")) for pod in pods().values() for container in pod["containers"]}
    assert used - {(f"{name}:{__version__}", "Never") for name in built} == {("postgres:17", None)}
    (web,) = pods("--set=image.repository=example.org/club")["web"]["containers"]
    assert (web["image"], web["imagePullPolicy"]) == (f"example.org/club/web:{__version__}", "IfNotPresent")


def test_every_container_is_restricted_and_every_server_has_probes() -> None:
    assert {"web", "broker", "postgresql", "valkey", "setup", "purge", "backup", "secrets"} <= pods().keys()
    for name, pod in pods().items():
        assert pod["securityContext"]["runAsNonRoot"] and pod["automountServiceAccountToken"] == (name == "secrets"), name
        for container in containers(pod):
            assert container["securityContext"]["readOnlyRootFilesystem"], name
            assert container["resources"]["requests"].keys() == {"cpu", "memory"}, name
            assert "ports" not in container or {"startupProbe", "readinessProbe", "livenessProbe"} <= container.keys(), name


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_gets_only_its_own_secrets(name: str) -> None:
    pod, service = pods()[name], SERVICES[name]
    passwords = {variable["secretKeyRef"]["key"] for variable in variables(pod).values() if isinstance(variable, dict)}
    assert passwords == ({"valkey", name} if service.database else {"valkey"})
    assert ("private.pem" in str(pod)) == service.keys


def test_scaling_restarts_no_pod() -> None:
    scaled = pods("--set=kafka.replicas=5,services.web.replicas=3,services.search.workers=2")
    # These three are Jobs.
    assert {name for name, pod in pods().items() if pod != scaled[name]} == {"setup", "before-upgrade", "after-upgrade"}


def test_external_stores_replace_those_of_the_chart_and_remove_the_affinity_of_web() -> None:
    assert not [name for name in objects(EXTERNAL) if re.search("broker|postgresql|valkey", name)]
    assert not re.search("board-(broker|postgresql|valkey)", str(pods(EXTERNAL)))
    # Without a bucket, the web pods share a volume for uploads, and so must run on one node.
    assert "affinity" in pods()["web"] and "affinity" not in pods(EXTERNAL)["web"]
    assert variables(pods(EXTERNAL)["backup"])["BOARD_UPLOADS"] == "s3://uploads/board"


def test_variables_keep_their_values_and_those_of_a_service_win() -> None:
    found = pods('--set-json=env={"A": 20000000, "B": 0, "C": "x, y"}', "--set=services.article.env.A=0")
    assert [variables(found["comment"])[name] for name in "ABC"] == ["20000000", "0", "x, y"]
    assert variables(found["article"])["A"] == "0"


def test_a_value_replaces_a_default_of_the_chart_and_no_variable_appears_twice() -> None:
    options = (
        "--set=env.BOARD_METRICS=:9200,env.BOARD_DRAIN_SECONDS=60,env.BOARD_PARTITIONS=6,services.search.env.BOARD_METRICS=off",
        '--set-json=kafka.config={"log.dirs": "/var/lib/kafka/data/other"}',
    )
    found, templates = pods(*options), pod_templates(objects(*options))
    for component, pod in found.items():
        for container in containers(pod):
            names = [entry["name"] for entry in container.get("env", ())]
            assert len(names) == len(set(names)), component
    assert variables(found["broker"])["KAFKA_LOG_DIRS"] == "/var/lib/kafka/data/other"
    assert variables(found["setup"])["BOARD_PARTITIONS"] == "6"
    assert variables(found["web"])["BOARD_DRAIN_SECONDS"] == "60" and found["web"]["terminationGracePeriodSeconds"] == 95
    assert {"name": "metrics", "containerPort": 9200} in found["web"]["containers"][0]["ports"]
    assert templates["web"]["metadata"]["annotations"]["prometheus.io/port"] == "9200"
    assert "prometheus.io/scrape" not in templates["search"]["metadata"]["annotations"]


def test_pod_annotations_reach_all_pods_but_those_of_postgresql_and_valkey() -> None:
    templates = pod_templates(objects("--set=podAnnotations.rolled=once"))
    without = {name for name, template in templates.items() if "rolled" not in template["metadata"].get("annotations", {})}
    assert without == {"postgresql", "valkey"}


def test_the_service_account_reaches_all_pods_but_those_that_may_run_before_it_exists() -> None:
    found = pods("--set=serviceAccount.name=cloud")
    assert {name for name, pod in found.items() if pod.get("serviceAccountName") != "cloud"} == {"before-upgrade", "secrets"}


def test_an_autoscaler_owns_the_number_of_replicas() -> None:
    assert objects()["Deployment/web"]["spec"]["replicas"] == 2
    for name in ("web", "search-worker"):
        assert "replicas" not in objects(OPTIONAL)[f"Deployment/{name}"]["spec"]
        assert {f"HorizontalPodAutoscaler/{name}", f"PodDisruptionBudget/{name}"} <= objects(OPTIONAL).keys()


def test_the_ingress_turns_off_the_access_log_which_would_have_secret_links() -> None:
    annotations = objects(OPTIONAL)["Ingress/web"]["metadata"]["annotations"]
    assert annotations["nginx.ingress.kubernetes.io/enable-access-log"] == "false"


def test_the_ingress_sends_all_but_the_probes_to_web() -> None:
    (rule,) = objects(OPTIONAL)["Ingress/web"]["spec"]["rules"]
    backends = {path["path"]: path["backend"]["service"]["name"] for path in rule["http"]["paths"]}
    assert rule["host"] == "board.example.org"
    assert backends == {"/": "board-web", "/livez": "board-unpublished", "/readyz": "board-unpublished"}


def test_by_default_other_pods_reach_only_the_pages() -> None:
    everything, web = (objects()[f"NetworkPolicy/{name}"]["spec"] for name in ("network", "web"))
    assert everything["ingress"] == [{"from": [{"podSelector": everything["podSelector"]}]}]
    assert web["ingress"] == [{"ports": [{"port": 8000}]}]
    labels = {component: template["metadata"]["labels"].items() for component, template in pod_templates(objects()).items()}
    assert all(everything["podSelector"]["matchLabels"].items() <= found for found in labels.values())
    assert [component for component, found in labels.items() if web["podSelector"]["matchLabels"].items() <= found] == ["web"]


def test_named_peers_replace_everybody_in_the_network_policy() -> None:
    rendered = objects("--set=networkPolicy.httpFrom[0].ipBlock.cidr=10.1.0.0/16")
    _own, *others = rendered["NetworkPolicy/network"]["spec"]["ingress"]
    assert others == [{"ports": [{"port": 8000}], "from": [{"ipBlock": {"cidr": "10.1.0.0/16"}}]}]
    assert "NetworkPolicy/web" not in rendered


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_accepts_its_own_names_and_its_probes_but_no_other_host(name: str) -> None:
    pod = pods()[name]
    hosts = variables(pod)["ALLOWED_HOSTS"].split(",")
    assert {"127.0.0.1", f"board-{name}", f"board-{name}.default.svc.cluster.local"} <= set(hosts)
    assert not [host for host in hosts if host.startswith(("*", "."))]
    for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
        (header,) = pod["containers"][0][probe]["httpGet"]["httpHeaders"]
        assert header["name"] == "Host" and header["value"] in hosts


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("kafka.replicas=2", "kafka.replicas"),
        ("services.web.replica=3", "replica.? (is )?not allowed"),
        ("uploads.s3.url=bucket", "uploads.s3.url"),
        ("ingress.enabled=true", "needs publicUrl"),
        ("kafka.external.existingSecret=kafka", "needs kafka.external.bootstrapServers"),
        # The chart adds up the database pools of all pods, and refuses more connections than PostgreSQL allows.
        ("services.web.autoscaling.maxReplicas=40", "407 connections: raise postgresql.maxConnections"),
        ("env.BOARD_DB_POOL_SIZE=100", "2215 connections"),
        ("services.web.env.BOARD_DB_POOL_SIZE=100", "679 connections"),
        ("env.BOARD_SERVER_PROCESSES=article=32", "367 connections"),  # Web then has its default of two processes.
        ("services.article.env.BOARD_SERVER_PROCESSES=article=32", "351 connections"),
        ("env.BOARD_SERVER_PROCESSES=web=16", "343 connections"),
        ("env.BOARD_DB_POOL_SIZE=many", "must be a whole number from 1 to 100"),
        ("env.VALKEY_URL=redis://other", "sets VALKEY_URL itself.*use valkey.external.existingSecret"),
        ("services.search.env.DATABASE_URL=postgresql://other", "sets DATABASE_URL itself.*use postgresql.external"),
        ("env.WEB_DATABASE_URL_PASSWORD=secret", "sets WEB_DATABASE_URL_PASSWORD itself.*use passwords.existingSecret"),
        ("services.web.env.BOARD_DATA=/tmp", "sets BOARD_DATA itself"),
    ],
)
def test_bad_values_are_refused(value: str, message: str) -> None:
    with pytest.raises(AssertionError, match=f"(?s)Error: .*{message}"):
        objects(f"--set={value}")


@pytest.mark.parametrize(("options", "value"), [((), "web=1"), (("--set=env.BOARD_SERVER_PROCESSES=web=3",), "web=3")])
def test_a_pod_of_web_has_one_process_unless_a_value_says_otherwise(options: tuple[str, ...], value: str) -> None:
    assert variables(pods(*options)["web"])["BOARD_SERVER_PROCESSES"] == value


@pytest.mark.parametrize(("options", "data"), [((), "/data"), ((EXTERNAL,), None)])
def test_web_is_told_that_it_runs_in_kubernetes_and_where_the_data_is(options: tuple[str, ...], data: str | None) -> None:
    found = variables(pods(*options)["web"])
    assert (bool(found["BOARD_IN_KUBERNETES"]), found.get("BOARD_DATA")) == (True, data)
