"""The methods that test brokers and clusters share: client settings, and ACL changes that wait for every live broker."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable
from pathlib import Path

from tinykraft_wire.protocol.acls import Acl

from tinykraft.cli.client.acls import create_acls, delete_acls, describe_acls
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Unavailable
from tinykraft.testing.clients import ClientSettings
from tinykraft.testing.rights import acls_of
from tinykraft.testing.security import ADMIN, Credentials, Security
from tinykraft.testing.settings import CLIENT_ID
from tinykraft.testing.waiting import wait_until

TIMEOUT_S = 60.0
POLL_S = 0.01
ACLS_PER_REQUEST = 1000  # Changes are sent in batches, because a controller accepts at most 10,000 records for one request.


class Access(ABC):
    """The base class of `BrokerThread`, `BrokerProcess` and `Cluster`.

    `security` is a `Security`, whose certificates are created in `directory`, or existing `Credentials`, or None for plaintext.
    With None, the methods for users and their rights raise ValueError.
    """

    def __init__(self, security: Security | Credentials | None, directory: Path) -> None:
        self._files_directory = directory
        self._first_acls = security.acls if isinstance(security, Security) else []
        self.credentials = security if isinstance(security, Credentials | None) else Credentials(security, directory)

    @property
    @abstractmethod
    def bootstrap_servers(self) -> str: ...

    def client(self, user: str = ADMIN, *, password: str | None = None) -> ClientSettings:
        """Return the settings with which a user's clients connect; by default, those of the super user `admin`.

        Raises ValueError for an unknown user, unless a `password` is given. Pass a wrong one to test a failed login.
        """
        if self.credentials is None and user == ADMIN and password is None:
            return ClientSettings(self.bootstrap_servers, self._files_directory)
        return self._secured().client(self.bootstrap_servers, user, password)

    def grant(self, user: str, *rights: str) -> None:
        """Give a user rights, as in `grant("alice", "read topic orders", "read group billing")`.

        `tinykraft.testing.rights` describes the syntax. Raises ValueError for an unknown user or a malformed right.
        """
        self._secured().security.check_user(user)
        self.change_acls(add=acls_of(user, rights))

    def revoke(self, user: str, *rights: str) -> None:
        """Revoke rights, worded as they were granted, or all if none is named. Raises LookupError if the user lacks one."""
        self._secured().security.check_user(user)
        user_acls = {acl for acl in self.acls() if acl.principal == f"User:{user}"}
        acls_to_revoke = set(acls_of(user, rights))
        if not acls_to_revoke <= user_acls:
            raise LookupError(f"{user!r} was not given all of {rights}; a right is revoked in the words that granted it")
        self.change_acls(remove=acls_to_revoke if rights else user_acls)

    def acls(self) -> set[Acl]:
        """Return all ACLs of the cluster."""
        with self._connect() as connections:
            return set(describe_acls(connections.any()))

    def change_acls(self, add: Iterable[Acl] = (), remove: Iterable[Acl] = ()) -> None:
        """Delete and create ACLs, and wait until every live broker has the change. Raises TimeoutError if one does not."""
        added, removed = sorted(set(add)), sorted(set(remove))
        if not added and not removed:
            return
        with self._connect() as connections:
            for change, acls in ((delete_acls, removed), (create_acls, added)):
                for start in range(0, len(acls), ACLS_PER_REQUEST):
                    change(connections.any(), acls[start : start + ACLS_PER_REQUEST])
            message = f"after {TIMEOUT_S} s: not every broker has the changed ACLs"
            wait_until(lambda: _all_agree(connections, added, set(removed).difference(added)), message, TIMEOUT_S, POLL_S)

    def _grant_first_rights(self) -> None:
        """Create the ACLs of `Security(users=...)`, only once, so that a restart does not restore what the test revoked."""
        self.change_acls(add=self._first_acls)
        self._first_acls = []

    def _connect(self, bootstrap_servers: str | None = None) -> Connections:
        return Connections(bootstrap_servers or self.bootstrap_servers, CLIENT_ID, security=self.client().for_tinykraft)

    def _secured(self) -> Credentials:
        if self.credentials is None:
            raise ValueError("these brokers have no users; use security=Security(), or the fixture kafka_secure_broker")
        return self.credentials


def _all_agree(connections: Connections, present: Collection[Acl], absent: Collection[Acl]) -> bool:
    try:
        acls_per_broker = [set(describe_acls(connections.node(node_id))) for node_id in connections.node_ids()]
    except Unavailable:  # For a moment after a kill, the metadata still lists the dead broker.
        return False
    return all(acls.issuperset(present) and acls.isdisjoint(absent) for acls in acls_per_broker)
