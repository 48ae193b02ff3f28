"""Checks of the chart's backups to a bucket, run by .ci/chart."""

import unittest

from values_checks import pods, render

URL = "s3://backups/peat?region=eu-west-1&endpoint=https://store:9000"
RESTORE = {"replicas": 0, "maintenance": {"args": ["snapshot", "restore", "$(PEAT_BACKUP_DIR)", "--data-dir=data"]}}
BUCKET = {
    "backups": {"url": URL, "credentialsSecret": "bucket"},
    "secretSettings": {"PEAT_KEK": {"name": "synced", "key": "kek"}},
    "settings": {"PEAT_KMS_KEY_ARN_PREVIOUS": "arn"},
}


def pod(values, container):
    [found] = [one["spec"] for one in pods(render(values)) if one["spec"]["containers"][0]["name"] == container]
    return found


class Backups(unittest.TestCase):
    def test_the_nodes_and_the_restore_have_the_bucket_and_the_key(self):
        for container in ["gateway", "maintenance"]:
            with self.subTest(container):
                spec = pod(BUCKET | RESTORE, container)
                env = {one["name"]: one.get("value") or one["valueFrom"] for one in spec["containers"][0]["env"]}
                self.assertEqual((env["PEAT_BACKUP_DIR"], env["PEAT_KMS_KEY_ARN_PREVIOUS"]), (URL, "arn"))
                self.assertEqual(env["AWS_SECRET_ACCESS_KEY"]["secretKeyRef"]["name"], "bucket")
                self.assertEqual(env["PEAT_KEK_FILE"], "/etc/peat-gateway/secrets/PEAT_KEK")
                [secrets] = [one["projected"]["sources"] for one in spec["volumes"] if one["name"] == "secrets"]
                self.assertIn({"secret": {"name": "synced", "items": [{"key": "kek", "path": "secrets/PEAT_KEK"}]}}, secrets)

    def test_no_key_is_generated_during_a_restore(self):
        for values, generates in [({}, True), (RESTORE, False)]:
            self.assertEqual("--create=kek" in pod(values, "secrets")["containers"][0]["args"], generates)
