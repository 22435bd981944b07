"""The Django app with the commands of a service. Other projects omit it, so names such as `jobs` stay free for their apps."""

from servicekit.app_config import ServiceConfig


class ServiceCommandsConfig(ServiceConfig):
    name = "servicekit.service"
    label = "servicekit_service"
