"""DescribeUserScramCredentials (API key 50), version 0: list the SCRAM mechanisms of users. Source: ``ScramImage.describe``."""

from collections import Counter

from tinykraft_wire.client.scram import SCRAMS_BY_CODE
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)

from tinykraft.clock.slices import Steps
from tinykraft.metadata.image import MetadataImage
from tinykraft.server.services import NodeServices, RequestContext

USERS_PER_STEP = 200  # `handle` is a generator, and yields to the event loop after this many users
# Names in error messages are shortened, because a message has the same length limit as a name.
NAME_SHOWN = 1000


def handle(
    request: DescribeUserScramCredentialsRequest, context: RequestContext, broker: NodeServices
) -> Steps[DescribeUserScramCredentialsResponse]:
    image = broker.metadata.image  # its `scram` has the credentials, by user name and mechanism code
    # How often the request names each user. A request that names none asks for all users.
    asked = Counter(user.name for user in request.users or ()) or dict.fromkeys((name for name, _ in image.scram), 1)
    results = []
    for name, times in asked.items():
        results.append(_described(name, times, image))
        if len(results) % USERS_PER_STEP == 0:
            yield
    return DescribeUserScramCredentialsResponse(results=results)


def _described(name: str, times: int, image: MetadataImage) -> DescribeUserScramCredentialsResult:
    found = [image.scram[name, code] for code in SCRAMS_BY_CODE if (name, code) in image.scram]
    if times > 1:
        code, text = ErrorCode.DUPLICATE_RESOURCE, "Cannot describe SCRAM credentials for the same user twice in a single request"
    elif not found:
        code, text = ErrorCode.RESOURCE_NOT_FOUND, "Attempt to describe a user credential that does not exist"
    else:
        infos = [CredentialInfo(mechanism=credential.mechanism, iterations=credential.iterations) for credential in found]
        return DescribeUserScramCredentialsResult(user=name, credential_infos=infos)
    return DescribeUserScramCredentialsResult(user=name, error_code=code, error_message=f"{text}: {name[:NAME_SHOWN]}")


def refuse(request: DescribeUserScramCredentialsRequest, version: int, error: KafkaError) -> DescribeUserScramCredentialsResponse:
    results = [DescribeUserScramCredentialsResult(error_code=error.code, error_message=error.message)] * len(request.users or ())
    return DescribeUserScramCredentialsResponse(error_code=error.code, error_message=error.message, results=results)
