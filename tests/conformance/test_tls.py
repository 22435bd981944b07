"""Conformance tests of mutual TLS with real clients, against tinykraft and Apache Kafka.

The key stores are PEM files, until one test replaces the broker's by a PKCS12 file.

`CertificateAuthority.issue` makes a certificate, whose `settings` are the matching `ssl.*` properties. `tool` runs one of Kafka's
command line tools.
"""

import asyncio
import random
import shlex
import socket
import ssl
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.helpers import create_ssl_context
from confluent_kafka import Consumer, Producer, TopicPartition
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12
from kafka import KafkaConsumer, KafkaProducer
from peers.apache_kafka import ApacheKafka, tool
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft.testing.certificates import Certificate, CertificateAuthority
from tinykraft.testing.ports import free_ports
from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.tls.contexts import client_context
from tinykraft_wire.tls.failures import TlsConfigError
from tinykraft_wire.tls.stores import pem_of
from waiting import wait_until

WAIT_S = 60
# Sizes from less than one TLS record to many chunks of a segment file.
VALUES = [random.Random(size).randbytes(size) for size in (1, 16_384, 70_000, 900_000)]


@dataclass
class Secured:
    """A running broker whose listener at `address` requires a certificate."""

    address: str
    authority: CertificateAuthority
    client: Certificate


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def secured(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    authority = CertificateAuthority(tmp_path_factory.mktemp("certificates"))
    (port,) = free_ports(1)
    found = Secured(f"127.0.0.1:{port}", authority, authority.issue("alice"))
    settings = authority.issue("broker").settings | {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLIENTS:SSL,CONTROLLER:SSL",
        "listener.name.clients.ssl.client.auth": "required",
        "offsets.topic.num.partitions": "1",
    }
    if request.param == "ours":
        plain, controller = free_ports(2)
        broker: BrokerProcess | ApacheKafka = BrokerProcess(settings, port=plain)
    else:
        request.getfixturevalue("kafka_jars")
        broker = ApacheKafka(overrides=settings)
        plain, controller = broker.ports[0], broker.controller_ports[0]
    # The broker keeps a reference to `settings` and has not started yet, so these additions still apply.
    settings["advertised.listeners"] = f"PLAINTEXT://127.0.0.1:{plain},CLIENTS://{found.address}"
    settings["listeners"] = f"{settings['advertised.listeners']},CONTROLLER://127.0.0.1:{controller}"
    with broker:
        yield found


def test_librdkafka_produces_and_consumes_over_tls(secured: Secured) -> None:
    settings = {
        "bootstrap.servers": secured.address,
        "security.protocol": "SSL",
        "ssl.ca.location": str(secured.authority.path),
        "ssl.certificate.location": str(secured.client.certificate_path),
        "ssl.key.location": str(secured.client.key_path),
    }
    producer = Producer(settings | {"enable.idempotence": True})
    for value in VALUES * 3:
        producer.produce("librdkafka", value)
    assert producer.flush(WAIT_S) == 0
    consumer = Consumer(settings | {"group.id": "librdkafka"})
    try:
        consumer.assign([TopicPartition("librdkafka", 0, 0)])
        assert [message.value() for message in consumer.consume(3 * len(VALUES), WAIT_S)] == VALUES * 3
    finally:
        consumer.close()


def test_kafka_python_produces_and_consumes_over_tls(secured: Secured) -> None:
    settings = {
        "bootstrap_servers": secured.address,
        "security_protocol": "SSL",
        "ssl_cafile": str(secured.authority.path),
        "ssl_certfile": str(secured.client.path),
    }
    producer = KafkaProducer(**settings)
    try:
        for value in VALUES:
            producer.send("kafka-python", value).get(WAIT_S)
    finally:
        producer.close()
    consumer = KafkaConsumer("kafka-python", auto_offset_reset="earliest", consumer_timeout_ms=WAIT_S * 1000, **settings)
    try:
        assert [next(consumer).value for _ in VALUES] == VALUES
    finally:
        consumer.close()


def test_aiokafka_produces_and_consumes_over_tls(secured: Secured) -> None:
    context = create_ssl_context(cafile=str(secured.authority.path), certfile=str(secured.client.path))
    settings = {"bootstrap_servers": secured.address, "security_protocol": "SSL", "ssl_context": context}

    async def there_and_back() -> list[bytes]:
        async with AIOKafkaProducer(**settings) as producer:
            for value in VALUES:
                await producer.send_and_wait("aiokafka", value)
        async with AIOKafkaConsumer("aiokafka", group_id="aiokafka", auto_offset_reset="earliest", **settings) as consumer:
            return [(await consumer.getone()).value for _ in VALUES]

    assert asyncio.run(asyncio.wait_for(there_and_back(), WAIT_S)) == VALUES


def java(name: str, secured: Secured, *arguments: str, stdin: str = "") -> str:
    """Run one of Kafka's Java tools with the client's certificate, and return its output."""
    file = secured.authority.directory / "client.properties"
    file.write_text(render_properties(secured.client.settings | {"security.protocol": "SSL"}))
    done = tool(name, "--bootstrap-server", secured.address, "--command-config", str(file), *arguments, stdin=stdin)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def as_pkcs12(issued: Certificate, password: str) -> Path:
    key = serialization.load_pem_private_key(issued.key_path.read_bytes(), None)
    certificate = x509.load_pem_x509_certificate(issued.certificate_path.read_bytes())
    encryption = serialization.BestAvailableEncryption(password.encode())
    path = issued.path.with_suffix(".p12")
    path.write_bytes(pkcs12.serialize_key_and_certificates(b"broker", key, certificate, None, encryption))  # type: ignore[arg-type]
    return path


def served_certificate(secured: Secured) -> str:
    """The certificate of the listener, in PEM."""
    host, port = secured.address.split(":")
    context = client_context(secured.client.settings)
    with socket.create_connection((host, int(port)), WAIT_S) as raw, context.wrap_socket(raw, server_hostname=host) as tls:
        return ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True) or b"")


@pytest.mark.full
@pytest.mark.usefixtures("kafka_jars")
def test_javas_tools_write_read_and_renew_a_certificate(secured: Secured) -> None:
    line = "x" * 200_000
    java("console-producer", secured, "--topic", "java", stdin=f"{line}\n")
    reading = ("--topic", "java", "--partition", "0", "--offset", "0", "--max-messages", "1")
    assert java("console-consumer", secured, *reading) == f"{line}\n"
    renewed = secured.authority.issue("renewed", subject="CN=broker")
    prefix, broker = "listener.name.clients.ssl.keystore.", ("--entity-type", "brokers", "--entity-name", "1")
    change = f"{prefix}type=PKCS12,{prefix}location={as_pkcs12(renewed, 's3cret')},{prefix}password=s3cret"
    java("configs", secured, *broker, "--alter", "--add-config", change)
    wait_until(lambda: served_certificate(secured) == renewed.certificate_path.read_text(), "the renewed certificate")
    described = java("configs", secured, *broker, "--describe", "--all")
    assert "ssl.keystore.password=null sensitive=true" in described
    assert "s3cret" not in described


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
def test_command_in_the_jks_error_message_converts_the_store(tmp_path: Path) -> None:
    """tinykraft cannot read JKS key stores. Its error message gives a keytool command, which must really convert the store."""
    store = tmp_path / "my broker.jks"
    making = ["-genkeypair", "-keyalg", "RSA", "-dname", "CN=broker", "-storetype", "JKS", "-keypass", "s3cret"]
    subprocess.run(["keytool", *making, "-keystore", store, "-storepass", "s3cret"], check=True, capture_output=True)
    with pytest.raises(TlsConfigError) as raised:
        pem_of({"ssl.keystore.location": str(store)})
    command = shlex.split(str(raised.value).partition("the new file: ")[2])
    subprocess.run(command, input=b"s3cret\n" * 3, check=True, capture_output=True)
    converted = command[command.index("-destkeystore") + 1]
    assert "PRIVATE KEY" in pem_of({"ssl.keystore.location": converted, "ssl.keystore.password": "s3cret"}).key
