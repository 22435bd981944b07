"""Secures test brokers with TLS, SASL and ACLs. `Security` says what is wanted, and `Credentials` turns it into settings.

Every listener uses the same protocol, including those between brokers. The quorum logs in with PLAIN even if the other listeners
use SCRAM, because SCRAM users are stored in the quorum's own log. The module `access` creates the ACLs later.
"""

import base64
import re
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from tinykraft_wire.client.login import OAUTHBEARER, PLAIN
from tinykraft_wire.client.scram import ITERATIONS_MIN, SCRAMS

from tinykraft.cli.commands.scram_options import SALT_BYTES
from tinykraft.config.security import STANDARD_AUTHORIZER, SecurityProtocol
from tinykraft.config.sources import SHIPPED
from tinykraft.testing.clients import ClientSettings, login_module, login_options
from tinykraft.testing.rights import Rights, acls_of

if TYPE_CHECKING:
    from tinykraft.testing.certificates import Certificate

# The super users: one for the test, and one with which the brokers connect to each other.
ADMIN, NODE = "admin", "node"
PROTOCOLS = ("SASL_SSL", "SSL", "SASL_PLAINTEXT")
MECHANISMS = ("SCRAM-SHA-512", "SCRAM-SHA-256", PLAIN, OAUTHBEARER)
USERS_BY_DEFAULT = {"alice": "", "bob": ""}
# The names that need no escaping in a JAAS option or in the subject of a certificate.
USER_NAME = re.compile(r"[a-zA-Z0-9._-]{1,64}")
_NO_PASSWORDS = "OAUTHBEARER knows users by their tokens; a password needs SCRAM or PLAIN"


class Security:
    """Describes how to secure a test broker or cluster; pass it as `security=`. Raises ValueError for invalid arguments.

    ```python
    Security("SASL_SSL", "SCRAM-SHA-512", users={"shop": "write topic orders", "guest": ""})
    ```

    `protocol` is SASL_SSL, SASL_PLAINTEXT or SSL. With SSL, users are identified by their certificates; otherwise `mechanism` is
    SCRAM-SHA-512 (the default), SCRAM-SHA-256, PLAIN, or OAUTHBEARER with unsigned tokens. `users` maps each name to its rights
    (`tinykraft.testing.rights`), and defaults to alice and bob without any. The super user `admin` always exists. A user's
    password is `NAME-secret`, unless `passwords` has another.
    """

    def __init__(
        self,
        protocol: str = PROTOCOLS[0],
        mechanism: str | None = None,
        *,
        users: Mapping[str, Rights] | None = None,
        passwords: Mapping[str, str] | None = None,
    ) -> None:
        self.protocol = SecurityProtocol(_checked_choice(protocol, PROTOCOLS, "protocol"))
        if not self.protocol.uses_sasl and (mechanism or passwords):
            raise ValueError("SSL knows users by their certificates; a mechanism or passwords need SASL_SSL or SASL_PLAINTEXT")
        self.mechanism = _checked_choice(mechanism or MECHANISMS[0], MECHANISMS, "mechanism") if self.protocol.uses_sasl else None
        if self.mechanism == OAUTHBEARER and passwords:
            raise ValueError(_NO_PASSWORDS)
        users = USERS_BY_DEFAULT if users is None else users
        _check_users(users)
        self.acls = [acl for user, rights in users.items() for acl in acls_of(user, rights)]
        self.passwords = {user: f"{user}-secret" for user in (NODE, ADMIN, *users)}
        for user, password in (passwords or {}).items():
            self.check_user(user)
            _check_password(user, password)
            self.passwords[user] = password

    def check_user(self, user: str) -> None:
        """Raise ValueError if there is no user with this name."""
        if user not in self.passwords:
            known = ", ".join(name for name in self.passwords if name != NODE)
            raise ValueError(f"there is no user {user!r}, only {known}; name it in Security(users=...)")


class Credentials:
    """A `Security` with its certificates, which are created in `directory`. Nodes of tinykraft or Apache Kafka can share it."""

    def __init__(self, security: Security, directory: Path | str) -> None:
        if not isinstance(security, Security):
            raise TypeError(f"security takes a tinykraft.testing.Security, such as Security('SASL_SSL'); not {security!r}")
        self.security = security
        self.directory = Path(directory).absolute()
        self.directory.mkdir(parents=True, exist_ok=True)
        self._certificates: dict[str, Certificate] = {}
        if security.protocol.uses_tls:
            from tinykraft.testing.certificates import CertificateAuthority  # noqa: PLC0415 - optional dependency

            authority = CertificateAuthority(self.directory / "certificates")
            self._certificates[NODE] = authority.issue(NODE)
            if not security.protocol.uses_sasl:  # Each user gets a client certificate, which names no hosts.
                self._certificates |= {user: authority.issue(user, ()) for user in security.passwords if user != NODE}

    def client(self, bootstrap_servers: str, user: str = ADMIN, password: str | None = None) -> ClientSettings:
        """Return a user's client settings. Raises ValueError for an unknown user, unless a `password` (even wrong) is given."""
        security = self.security
        if password is None:
            security.check_user(user)
            password = security.passwords[user] if security.mechanism not in (None, OAUTHBEARER) else None
        elif security.mechanism == OAUTHBEARER:
            raise ValueError(_NO_PASSWORDS)
        elif security.mechanism is None:
            raise ValueError("SSL knows users by their certificates; a password needs SASL_SSL or SASL_PLAINTEXT")
        authority = self._certificates[NODE].authority_path if self._certificates else None
        certificate = None if security.mechanism else self._certificates[user]
        return ClientSettings(
            bootstrap_servers, self.directory, security.protocol.value, security.mechanism, user, password, authority, certificate
        )

    def secure(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return a plaintext node's settings with all listeners secured. The listener PLAINTEXT is renamed after the protocol.

        Security settings that are already in `settings` take precedence, except that `super.users` are merged.
        """
        protocol = self.security.protocol.value
        node_settings = dict(settings)
        if "security.inter.broker.protocol" not in node_settings:  # Kafka refuses it together with a listener name.
            node_settings.setdefault("inter.broker.listener.name", "PLAINTEXT")
        for name in {"listeners", "advertised.listeners", "inter.broker.listener.name"} & node_settings.keys():
            # Replace PLAINTEXT only where it is a whole listener name, so not within SASL_PLAINTEXT.
            node_settings[name] = re.sub(r"(?<![^,\s])PLAINTEXT(?=://|$)", protocol, node_settings[name])
        listeners = [listener.partition("://")[0].strip() for listener in node_settings["listeners"].split(",")]
        effective_settings = SHIPPED | node_settings  # SHIPPED: the values of Kafka's own server.properties.
        controllers = effective_settings["controller.listener.names"].replace(" ", "").split(",")
        # A broker-only node must also map the controller listener, and a controller-only node the inter-broker listener.
        listeners += [name for name in controllers if name not in listeners]
        mapped_listeners = dict.fromkeys([*listeners, node_settings.get("inter.broker.listener.name") or listeners[0]])
        security_settings = {
            "listener.security.protocol.map": ",".join(f"{listener}:{protocol}" for listener in mapped_listeners),
            "authorizer.class.name": STANDARD_AUTHORIZER,
        }
        if self._certificates:
            security_settings |= self._certificates[NODE].settings
        if self.security.mechanism is None:  # Mutual TLS. The mapping rule makes a certificate's common name the user's name.
            security_settings |= {"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([^,]*)$/$1/,DEFAULT"}
        else:
            security_settings |= self._sasl(self.security.mechanism, listeners, controllers)
        super_users = [f"User:{NODE}", f"User:{ADMIN}", *filter(None, node_settings.get("super.users", "").split(";"))]
        return security_settings | node_settings | {"super.users": ";".join(dict.fromkeys(super_users))}

    def _sasl(self, mechanism: str, listeners: list[str], controllers: list[str]) -> dict[str, str]:
        """Return the SASL settings of the named listeners. Those in `controllers` use PLAIN, and the others `mechanism`."""
        passwords = self.security.passwords
        settings = {
            "sasl.enabled.mechanisms": mechanism,
            "sasl.mechanism.inter.broker.protocol": mechanism,
            "sasl.mechanism.controller.protocol": PLAIN,
        }
        for listener in listeners:
            prefix = f"listener.name.{listener.lower()}"
            listener_mechanism = PLAIN if listener in controllers else mechanism
            options = login_options(listener_mechanism, NODE, passwords[NODE])
            if listener_mechanism == PLAIN:  # PLAIN lists the accepted users in the JAAS options.
                options |= {f"user_{user}": password for user, password in passwords.items()}
            if listener_mechanism != mechanism:
                settings[f"{prefix}.sasl.enabled.mechanisms"] = listener_mechanism
            settings[f"{prefix}.{listener_mechanism.lower()}.sasl.jaas.config"] = login_module(listener_mechanism, options)
        return settings

    def scram_users(self) -> list[str]:
        """Return `--add-scram` values for `kafka-storage.sh format`. Passwords are pre-hashed, as that option allows no comma."""
        if (scram := SCRAMS.get(self.security.mechanism or "")) is None:
            return []
        options = []
        for user, password in self.security.passwords.items():
            salt = secrets.token_bytes(SALT_BYTES)
            salted = scram.salted_password(password, salt, ITERATIONS_MIN)
            keys = f'salt="{base64.b64encode(salt).decode()}",saltedpassword="{base64.b64encode(salted).decode()}"'
            options.append(f"{scram.name}=[name={user},iterations={ITERATIONS_MIN},{keys}]")
        return options

    def format(self, settings: Mapping[str, str], cluster_id: str | None = None) -> None:
        """Format a new log directory with the SCRAM users. One that is already formatted keeps the users that it has."""
        if self.security.mechanism in SCRAMS:
            from tinykraft.testing.formatting import format_node  # noqa: PLC0415 - it imports much of the broker

            format_node(settings, cluster_id, self.scram_users())


def _checked_choice(value: str, known: tuple[str, ...], what: str) -> str:
    if (name := str(value).strip().upper()) not in known:
        raise ValueError(f"the {what} is one of {', '.join(known)}; not {value!r}")
    return name


def _check_password(user: str, password: object) -> None:
    if not isinstance(password, str) or not password or "\0" in password:
        raise ValueError(f"the password of {user!r} must be a text that is not empty and has no NUL")
    if password[0].isspace():
        raise ValueError(f"the password of {user!r} begins with a blank, which librdkafka drops")


def _check_users(users: object) -> None:
    if not isinstance(users, Mapping):
        raise TypeError(f"users are names with their rights, as in {{'shop': 'write topic orders', 'guest': ''}}; not {users!r}")
    for user in users:
        if user in (ADMIN, NODE):
            raise ValueError(f"{user!r} is a super user that every secured broker has, and no ACL binds it; choose another name")
        if not isinstance(user, str) or not USER_NAME.fullmatch(user):
            raise ValueError(f"the name of a user has 1 to 64 of the characters a-z A-Z 0-9 . _ -; not {user!r}")
