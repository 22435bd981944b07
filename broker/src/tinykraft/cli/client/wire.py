"""A blocking connection to one broker, which turns network and login errors into the command line's exceptions."""

from tinykraft_wire.client.blocking import REQUEST_TIMEOUT_S, BlockingConnection, Pending, R
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed, RequestFailed, RequestUnsupported
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.failures import Refused, Unavailable

__all__ = ["REQUEST_TIMEOUT_S", "Connection", "Pending"]


class Connection(BlockingConnection):
    """A connection to one broker. Raises Unavailable if it cannot be reached, and Refused if the login fails."""

    def __init__(
        self,
        host: str,
        port: int,
        client_id: str,
        request_timeout_s: float = REQUEST_TIMEOUT_S,
        security: ClientSecurity = PLAINTEXT,
    ) -> None:
        self.address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        try:
            super().__init__(host, port, client_id, request_timeout_s, security)
        except LoginFailed as error:
            raise self._refused(error) from error
        except (OSError, ConnectionFailed) as error:
            raise Unavailable(f"no broker responds at {self.address} ({getattr(error, 'strerror', None) or error})") from error

    def wait(self, pending: Pending, response: type[R]) -> R:
        """Return the response. Raises Unavailable if none arrives, and KafkaError if the broker does not support the request."""
        try:
            return super().wait(pending, response)
        except LoginFailed as error:
            raise self._refused(error) from error
        except RequestUnsupported as error:
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, f"{self.address}: {error}") from error
        except RequestFailed as error:
            raise Unavailable(f"the broker at {self.address} does not respond: {error}") from error

    def _refused(self, error: LoginFailed) -> Refused:
        return Refused(f"cannot log in at {self.address}: {error}")
