"""The routes of the control port behind `./board restart`, `stop`, `dev` and `manage`, and behind reloading.

`POST /processes/ACTION` takes `{"names": [...]}`, and responds at once: the state file then shows the progress.
`GET /environment` returns the settings that the board has inherited from its shell. They may hold passwords, so no file has them.
"""

import json
from collections.abc import Callable
from http import HTTPStatus

from board_cli.deployment.inherited import inherited
from board_cli.errors import CliError
from board_cli.running.clients.supervisor import Action
from board_cli.supervisor.http_server import Request, Response

_ACTIONS = {f"/processes/{action}": action for action in Action}


def respond(act: Callable[[Action, list[str]], None], request: Request) -> Response | None:
    """Return None if the request is for another route. `act` raises CliError to refuse."""
    if request.method == "GET" and request.path == "/environment":
        return Response(HTTPStatus.OK, inherited())
    if request.method != "POST" or request.path not in _ACTIONS:
        return None
    try:
        names = [str(name) for name in json.loads(request.body)["names"]]
    except (ValueError, TypeError, KeyError, RecursionError):
        return Response(HTTPStatus.BAD_REQUEST, {"title": "names: a list of processes is needed"})
    try:
        act(_ACTIONS[request.path], names)
    except CliError as error:
        return Response(HTTPStatus.CONFLICT, {"title": str(error)})
    return Response(HTTPStatus.OK, {})
