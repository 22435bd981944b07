"""Generates the Python and TypeScript clients as docs/rest-api.md says, and checks the types of every public operation."""

import ast
import json
import re
import secrets
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from npm_packages import NPM_INSTALL, OPENAPI_TYPESCRIPT, TYPESCRIPT
from running_board import EmbeddedBoard, given_board
from waiting import wait_until
from wheels import install_into, must

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs may have its owner's services"),
    pytest.mark.timeout(600),  # the first test also starts the board
]
HERE = Path(__file__).parent
# The generated Python client, used against the board whose address is the argument.
PYTHON_PROGRAM = """
import io, sys
from board_api_client import AuthenticatedClient, models, types
from board_api_client.api.accounts import accounts_me_data_retrieve
from board_api_client.api.posts import articles_create, articles_partial_update
from board_api_client.api.uploads import pictures_create
from photos import photo

client = AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2])
post = articles_create.sync(client=client, body=models.ArticleCreateInput(board_id="1", title="First", content="Text"))
articles_partial_update.sync(post.id, client=client, body=models.ArticleUpdateInput(title="Second"))
picture = pictures_create.sync(client=client, body=types.File(io.BytesIO(photo())))
export = accounts_me_data_retrieve.sync(client=client)
print(export.posts[0].title, picture.width, export.pictures[0].url == picture.url)
"""


@pytest.fixture(scope="module")
def document_file(own_board: EmbeddedBoard, tmp_path_factory: pytest.TempPathFactory) -> Path:
    wait_until(lambda: "x-missing-services" not in own_board.page("/api/openapi.json"), "a document with every service")
    file = tmp_path_factory.mktemp("document") / "openapi.json"
    file.write_text(own_board.page("/api/openapi.json"), "utf-8")
    return file


@pytest.fixture(scope="module")
def operations(document_file: Path) -> dict[str, Any]:
    """The document's operations by their ids."""
    paths = json.loads(document_file.read_text("utf-8"))["paths"]
    return {operation["operationId"]: operation for methods in paths.values() for operation in methods.values()}


@pytest.fixture(scope="module")
def python_client(document_file: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The generated package. The generator skips what it does not understand, with a warning that is an error here."""
    directory = tmp_path_factory.mktemp("python")
    generator = install_into(directory / "generator", "openapi-python-client")
    (directory / "config.json").write_text('{"post_hooks": []}')  # They would only format the code.
    options = (f"--path={document_file}", "--config=config.json", "--fail-on-warning")
    must(directory, sys.executable, "-m", "openapi_python_client", "generate", *options, PYTHONPATH=str(generator))
    return directory / "board-api-client/board_api_client"


def is_untyped(annotation: ast.expr) -> bool:
    return re.search(r"\bAny\b", ast.unparse(annotation)) is not None


def untyped_parts(module: Path, operation: dict[str, Any]) -> Iterator[str]:
    """Yield the arguments of an operation's function that have no type, and the responses that it does not parse to a model."""
    functions = {node.name: node for node in ast.parse(module.read_text("utf-8")).body if isinstance(node, ast.FunctionDef)}
    function = functions["sync_detailed"]
    arguments = {argument.arg: argument.annotation for argument in (*function.args.args, *function.args.kwonlyargs)}
    yield from (name for name, annotation in arguments.items() if is_untyped(annotation))
    if "requestBody" in operation and "body" not in arguments:
        yield "body"
    parser = ast.unparse(functions["_parse_response"])
    for status in operation["responses"].keys() - {"204"}:
        if not re.search(rf"response_{status} = \w+\.from_dict\(", parser):
            yield f"response {status}"


def test_every_operation_of_the_python_client_is_typed(python_client: Path, operations: dict[str, Any]) -> None:
    modules = {module.stem: module for module in python_client.glob("api/*/[!_]*.py")}
    assert modules.keys() == operations.keys()
    assert [(name, part) for name, module in modules.items() for part in untyped_parts(module, operations[name])] == []


def test_every_model_of_the_python_client_has_typed_fields(python_client: Path) -> None:
    modules = [ast.parse(module.read_text("utf-8")) for module in python_client.glob("models/*.py")]
    classes = [node for module in modules for node in module.body if isinstance(node, ast.ClassDef)]
    models = [node for node in classes if not node.bases]  # The others are enumerations.
    assert "ArticleOutput" in {model.name for model in models}
    for model in models:
        fields = {node.target.id: node.annotation for node in model.body if isinstance(node, ast.AnnAssign)}
        fields.pop("additional_properties", None)  # It holds the fields that a later release adds.
        assert fields, model.name
        assert [name for name, annotation in fields.items() if is_untyped(annotation)] == [], model.name


def test_the_python_client_edits_uploads_and_exports(python_client: Path, own_board: EmbeddedBoard) -> None:
    account = {"name": f"python-{secrets.token_hex(4)}", "password": secrets.token_urlsafe(12)}
    token = own_board.ask("web", "POST", "accounts", account).json()["token"]
    arguments = ("-c", PYTHON_PROGRAM, own_board.urls["web"], token)
    assert must(python_client.parent, sys.executable, *arguments, PYTHONPATH=str(HERE.parent / "support")) == "Second 64 True\n"


def test_every_operation_of_the_typescript_client_is_typed(
    document_file: Path, operations: dict[str, Any], tmp_path: Path
) -> None:
    if shutil.which("npm") is None:
        pytest.skip("there is no Node.js; on Debian and Ubuntu: apt-get install nodejs npm")
    must(tmp_path, *NPM_INSTALL, f"--prefix={tmp_path}", OPENAPI_TYPESCRIPT, TYPESCRIPT)
    must(tmp_path, tmp_path / "node_modules/.bin/openapi-typescript", document_file, "--output", "board.d.ts")
    checks = []
    for name, operation in operations.items():
        parts = ['["parameters"]']
        parts += ['["requestBody"]["content"]'] if "requestBody" in operation else []
        parts += [f'["responses"]["{status}"]["content"]' for status in operation["responses"].keys() - {"204"}]
        checks += [f'typed<operations["{name}"]{part}>(true);' for part in parts]
    program = [(HERE / "typed.ts").read_text("utf-8"), *checks]
    (tmp_path / "check.ts").write_text("\n".join(program), "utf-8")
    # With --pretty, an error shows its line, and so the operation.
    options = ("--noEmit", "--strict", "--pretty", "--lib", "es5", "--skipDefaultLibCheck")
    must(tmp_path, tmp_path / "node_modules/.bin/tsc", *options, "check.ts")
