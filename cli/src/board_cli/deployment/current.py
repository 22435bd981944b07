"""Chooses the `Deployment` of this process. This is the only place that asks where the board runs."""

import os

from board_cli.deployment.containerized import ComposeDeployment, HelmDeployment
from board_cli.deployment.containers import MARK, helm_release
from board_cli.deployment.interface import Deployment
from board_cli.deployment.local import LocalDeployment


def deployment() -> Deployment:
    """Return the deployment that the environment describes."""
    if release := helm_release():
        return HelmDeployment(release)
    if os.environ.get(MARK):
        return ComposeDeployment()
    return LocalDeployment()
