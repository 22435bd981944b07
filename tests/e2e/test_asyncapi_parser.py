"""Checks the AsyncAPI document with the official parser, which is installed from npm."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from board_events import asyncapi
from npm_packages import NPM_INSTALL

PARSER = "@asyncapi/parser@3.6.6"
TIMEOUT_SECONDS = 300
# Prints the errors (severity 0) and warnings (1) for the document on standard input.
VALIDATE = """
const { Parser } = require("@asyncapi/parser");
new Parser().validate(require("fs").readFileSync(0, "utf8")).then((found) => {
  console.log(JSON.stringify(found.filter(({ severity }) => severity <= 1)));
});
"""

# A project's types, with what the board's lack. It runs in its own process, because a declaration lasts.
SHOP = """
import dataclasses, datetime, decimal, enum, json, typing, pydantic
from servicekit.envelope import EventType
from servicekit import asyncapi

class Card(pydantic.BaseModel):
    kind: typing.Literal["card"]
class Cash(pydantic.BaseModel):
    kind: typing.Literal["cash"]
class Paid(pydantic.BaseModel):
    order_id: int = pydantic.Field(alias="orderId", gt=0)
    by: Card | Cash = pydantic.Field(discriminator="kind")
    total: decimal.Decimal | None = None
@dataclasses.dataclass
class Part:
    size: enum.Enum("Size", "SMALL LARGE")
    place: tuple[datetime.datetime, decimal.Decimal]
    parts: "list[Part]"

paid = EventType("order.paid", Paid, topic="shop.orders", key="order_id", older=[Cash], upcasters=[dict])
print(json.dumps(asyncapi.document([paid, EventType("urn:part/built", Part, topic="parts", key="size")], "Shop")))
"""


def diagnostics(document: dict[str, Any], directory: Path) -> Any:
    command = ["node", "--eval", VALIDATE]
    return json.loads(
        subprocess.check_output(command, input=json.dumps(document).encode(), cwd=directory, timeout=TIMEOUT_SECONDS)
    )


@pytest.mark.timeout(2 * TIMEOUT_SECONDS)
def test_the_official_parser_accepts_the_document(tmp_path: Path) -> None:
    if shutil.which("npm") is None:
        pytest.skip("there is no Node.js; on Debian and Ubuntu: apt-get install nodejs npm")
    install = [*NPM_INSTALL, f"--prefix={tmp_path}", PARSER]
    subprocess.run(install, check=True, timeout=TIMEOUT_SECONDS)
    document = asyncapi.document()
    assert diagnostics(document, tmp_path) == []
    shop = json.loads(subprocess.check_output([sys.executable, "-c", SHOP], timeout=TIMEOUT_SECONDS))
    assert diagnostics(shop, tmp_path) == []
    # The parser does look inside the messages.
    document["channels"]["user-topic"]["messages"]["user.created.v1"]["payload"]["type"] = "thing"
    assert diagnostics(document, tmp_path) != []
