"""Test helper that parses a broker's metrics page with the official Prometheus client, and checks that it is well-formed."""

from prometheus_client.parser import text_string_to_metric_families


class ScrapedMetrics(dict[str, float]):
    """Maps `name` or `name{label=value,…}` (without quotes) to the sample's value. `families` maps each metric to its type."""

    def __init__(self, text: str) -> None:
        super().__init__()
        assert text.endswith("\n")
        self.families: dict[str, str] = {}
        for family in text_string_to_metric_families(text):
            assert family.name not in self.families, f"{family.name} is there twice"
            assert family.documentation, f"{family.name} has no help"
            assert family.type in ("counter", "gauge", "summary"), family
            self.families[family.name] = family.type
            for sample in family.samples:
                labels = ",".join(f"{name}={value}" for name, value in sample.labels.items())
                key = f"{sample.name}{{{labels}}}" if labels else sample.name
                assert key not in self, f"{key} is there twice"
                self[key] = sample.value
