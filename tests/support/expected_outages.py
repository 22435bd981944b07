"""What a board logs during each kind of outage. A test that causes one calls its function; `kill` and `stopped` do so for it.

The patterns name the cause, such as a refused connection to Valkey, and not the features that report it. So another error
of the same feature still fails the test, as does any traceback.
"""

from log_guard import expect


def expect_outage(name: str) -> None:
    """Expect what the others log while the process with this name, such as `web worker`, is dead or does not answer."""
    expect("supervisor", rf"^board: {name} (died \(killed by SIGKILL|is frozen;|is not ready:)")
    if name.startswith("broker"):
        expect_broker_outage()
    elif name == "valkey":
        expect_valkey_outage()
    elif " " not in name:
        expect_service_outage()


def expect_broker_outage() -> None:
    expect("broker*", r"considered dead|fencing broker \d+")


def expect_valkey_outage() -> None:
    expect("*", r"Error \d+ connecting to|Connection closed by server|Error while reading from|is loading the dataset")


def expect_service_outage() -> None:
    expect("*", r"(no answer|does not answer): (NewConnectionError|ProtocolError)")
