"""`./board metrics`: prints a configuration for Prometheus with the metrics address of every process of the running board."""

import argparse
import sys
from urllib.parse import urlsplit

from board_cli.deployment.ports import HOST
from board_cli.deployment.state import require_running


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    jobs = {
        "board": {name: f"{HOST}:{port}" for name, port in layout.port_numbers.service_metrics_ports().items()},
        "brokers": {spec.name: urlsplit(spec.metrics_url).netloc for spec in layout.processes() if spec.metrics_url},
    }
    lines = ["global:", "  scrape_interval: 15s", "rule_files: [alerts.yml, group-alerts.yml]", "scrape_configs:"]
    for job, targets in jobs.items():
        if targets:
            lines += [f"  - job_name: {job}", "    static_configs:", "      - targets:"]
            lines += [f"          - {address}  # {name}" for name, address in targets.items()]
    sys.stdout.write("\n".join(lines) + "\n")
    return 0
