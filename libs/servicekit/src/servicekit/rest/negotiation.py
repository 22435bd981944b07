"""Content negotiation that also serves a client which accepts only problem+json.

Swagger UI and generated clients send that `Accept` header for an operation whose success has no body, such as a DELETE: it is the
only media type that the OpenAPI document names there. DRF would refuse the request with 406.
"""

from rest_framework.negotiation import DefaultContentNegotiation
from rest_framework.request import Request


class ProblemAwareNegotiation(DefaultContentNegotiation):
    def get_accept_list(self, request: Request) -> list[str]:
        accepted = super().get_accept_list(request)
        if "application/problem+json" in accepted:
            return [*accepted, "application/json"]
        return accepted
