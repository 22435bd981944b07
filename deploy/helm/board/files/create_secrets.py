"""Creates the Secrets with the keys and the passwords, and adds the passwords that are missing. It never replaces a value.

The arguments are JSON: the metadata of the Secrets by kind (`keys`, `passwords`), and the list of users who need a password.
"""

import base64
import json
import os
import secrets
import ssl
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TIMEOUT_SECONDS = 30
# Argo CD may take a Secret with the release's labels for a leftover, because no manifest names it.
ANNOTATIONS = {
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
}


def new_keys() -> dict[str, bytes]:
    key = Ed25519PrivateKey.generate()
    return {
        "private.pem": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        "public.pem": key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo),
        "secret": secrets.token_hex(32).encode(),
    }


def call(method: str, path: str, body: object = None) -> tuple[int, str]:
    """Send a request to the API server, and return the response's status and body."""
    # This checks the certificate and the address. Python's default context also demands extensions that many clusters lack.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ACCOUNT / "ca.crt")
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
    }
    with closing(HTTPSConnection(host, port, timeout=TIMEOUT_SECONDS, context=context)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def complete(metadata: dict[str, Any], values: dict[str, bytes]) -> None:
    """Add the values that the Secret lacks. If another Job changes it meanwhile, this one fails and is retried."""
    collection = f"/api/v1/namespaces/{metadata['namespace']}/secrets"
    path = f"{collection}/{metadata['name']}"
    data = {name: base64.b64encode(value).decode() for name, value in values.items()}
    status, text = call("GET", path)
    if status == HTTPStatus.NOT_FOUND:
        status, text = call("POST", collection, {"metadata": metadata | {"annotations": ANNOTATIONS}, "data": data})
    elif status == HTTPStatus.OK:
        found = json.loads(text)
        patch = {
            "metadata": {"resourceVersion": found["metadata"]["resourceVersion"], "annotations": ANNOTATIONS},
            "data": {name: value for name, value in data.items() if name not in found.get("data", {})},
        }
        status, text = call("PATCH", path, patch)
    if status not in (HTTPStatus.OK, HTTPStatus.CREATED):
        sys.exit(f"the Secret {metadata['name']} was not written: status {status}, {text}")


def main() -> None:
    wanted, users = map(json.loads, sys.argv[1:])
    values = {"keys": new_keys(), "passwords": {user: secrets.token_hex(16).encode() for user in users}}
    for kind, metadata in wanted.items():
        complete(metadata, values[kind])


if __name__ == "__main__":
    main()
