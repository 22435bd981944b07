"""Tests `ClientFile`, which turns one Kafka properties file into librdkafka's producer and consumer settings, or rejects it."""

from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.tls.authority import CertificateAuthority

# A file for Java clients, as a hosting provider hands it out.
JAVA = """\
bootstrap.servers=SASL_SSL://one.example.org:9092, two.example.org:9092
security.protocol=SASL_SSL
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username='key' password='s3cret';
ssl.truststore.location=ca.crt
client.dns.lookup=use_all_dns_ips
session.timeout.ms=45000
acks=all
max.request.size=2000000
linger.ms=5
schema.registry.url=https://registry.example.org
basic.auth.user.info=key:s3cret
value.serializer=org.apache.kafka.common.serialization.StringSerializer
"""


def read(directory: Path, text: str) -> ClientFile:
    """Save the text as a Windows editor would, read it, and let librdkafka validate the settings."""
    (directory / "client.properties").write_bytes(text.replace("\n", "\r\n").encode("utf-8-sig"))
    file = ClientFile.read(directory / "client.properties")
    file.try_out(Producer, Consumer)
    return file


def test_java_properties_are_translated_and_split_between_producer_and_consumer(tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path)  # This writes the file ca.crt.
    file = read(tmp_path, JAVA)
    assert file.bootstrap_servers == "one.example.org:9092,two.example.org:9092"
    assert file.for_producer()["ssl.ca.pem"].strip() == authority.path.read_text().strip()
    assert (file.for_consumer()["sasl.password"], file.for_consumer()["message.max.bytes"]) == ("s3cret", "2000000")
    assert file.for_producer().keys() ^ file.for_consumer().keys() == {"linger.ms", "session.timeout.ms"}
    # The settings that are not about security.
    assert file.tuning().keys() == {"client.dns.lookup", "session.timeout.ms", "message.max.bytes", "linger.ms"}
    assert file.security.protocol == "SASL_SSL" and "s3cret" not in repr(file)


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("acks=1", "acks=1 is not allowed: .* set it to all"),
        ('acks="all"', 'acks="all" is not allowed, but acks=all is; quotes are part of a value .* remove those of acks$'),
        ('acks="1"', "could be lost.* set it to all; quotes .* of acks$"),
        ("linger.ms='5'", "librdkafka refuses it: .*; quotes .* of linger.ms$"),
        ('security.protocol=\u201cSSL\u201d\nssl.key.password="s3cret"', "is not one of .*; quotes .* of security.protocol$"),
        ('s3cret="x"', "not of the form name=value; a line that is continued must end with .$"),
        ("enable.auto.commit=True", "could be skipped"),
        ("group.protocol=newest", "group.protocol"),
        ("group.protocol=consumer\nsession.timeout.ms=45000", "session.timeout.ms.* is not supported"),
        ("group.id=mine", "a value of its own; remove it"),
        ("securty.protocol=SSL", 'No such configuration property: "securty.protocol"'),
        ("max.in.flight.requests.per.connection=9", "max.in.flight"),
        ("s3cret", "not of the form name=value"),
        ("sasl.password=s3cret", "no security.protocol"),
        ("security.protocol=SSL\nssl.ca.location=gone.crt", "ssl.ca.location"),
    ],
)
def test_unsafe_or_invalid_setting_is_rejected_without_revealing_secrets(tmp_path: Path, line: str, words: str) -> None:
    with pytest.raises(ClientFileError, match=f"client.properties: .*{words}") as refusal:
        read(tmp_path, line + "\n")
    assert "s3cret" not in str(refusal.value).replace(str(tmp_path), "")
