"""Checks that the chart runs the FIPS image if, and only if, its values say so."""

import unittest

import yaml

from schema import CHART
from values_checks import EVERYTHING, MAINTENANCE, pods, render, template

VERSION = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
STANDARD_DIGEST = "sha256:" + "ab" * 32
FIPS_DIGEST = "sha256:" + "cd" * 32
# The defaults that .ci/publish writes.
PUBLISHED = {"tag": f"{VERSION}@{STANDARD_DIGEST}", "fipsTag": f"{VERSION}-fips@{FIPS_DIGEST}"}


def images(image, values=EVERYTHING):
    specs = [pod["spec"] for pod in pods(render(values | {"image": image}))]
    return {container["image"] for spec in specs for container in spec["containers"] + spec.get("initContainers", [])}


class Fips(unittest.TestCase):
    def test_every_pod_runs_the_fips_image(self):
        for values in EVERYTHING, MAINTENANCE:
            self.assertEqual(images({"fips": True}, values), {f"peat-gateway:{VERSION}-fips"})

    def test_a_published_chart_pins_the_digest_of_the_chosen_variant(self):
        self.assertEqual(images(PUBLISHED), {f"peat-gateway:{VERSION}@{STANDARD_DIGEST}"})
        mirrored = PUBLISHED | {"fips": True, "repository": "mirror.example:5000/gateway"}
        self.assertEqual(images(mirrored), {f"mirror.example:5000/gateway:{VERSION}-fips@{FIPS_DIGEST}"})

    def test_a_named_fips_image_is_used(self):
        tag = f"{VERSION}-fips-distroless@{FIPS_DIGEST}"
        for named in {"tag": tag}, {"repository": f"peat-gateway:{tag}"}:
            self.assertEqual(images(PUBLISHED | named | {"fips": True}), {f"peat-gateway:{tag}"})

    def test_an_image_that_may_be_the_standard_one_is_rejected(self):
        for values in [
            {"image": {"tag": f"{VERSION}-distroless"}},
            {"image": {"digest": STANDARD_DIGEST}},
            {"image": {"repository": f"fips.example:5000/fips:{VERSION}"}},
            {"image": {"repository": f"registry.example:5000/fips@{STANDARD_DIGEST}"}},
            {"image": {}, "secretsJob": {"image": f"peat-gateway:{VERSION}"}},
        ]:
            with self.subTest(values):
                values["image"]["fips"] = True
                self.assertIn("has no `fips` in its tag", template(values, fails=True))
