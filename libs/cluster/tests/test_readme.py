"""Runs the Python examples of this package's README against a real broker, with only the address replaced."""

import re
from pathlib import Path

from tinykraft.testing import BrokerProcess

README = Path(__file__).resolve().parents[1] / "README.md"


def test_readme_examples_run(kafka_broker: BrokerProcess) -> None:
    example = "\n".join(re.findall(r"^```python\n(.*?)^```$", README.read_text("utf-8"), re.DOTALL | re.MULTILINE))
    assert "localhost:9092" in example
    exec(compile(example.replace("localhost:9092", kafka_broker.bootstrap_servers), str(README), "exec"), {})
