"""Runs the program that MINIO names on port 9000, with one bucket and a self-signed certificate."""
import os
import ssl
import subprocess

from container import request, run

URL = "s3://bucket/prod"
USER, PASSWORD = "tester", "test-password"
CREDENTIALS = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}


class MinioServer:
    def __init__(self, directory, address):
        self.endpoint, self.certificate = f"https://{address}:9000", directory / "public.crt"
        (directory / "data/bucket").mkdir(parents=True)
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
            "-subj", "/CN=minio", "-addext", f"subjectAltName=IP:{address}",
            "-keyout", directory / "private.key", "-out", self.certificate)
        with open(directory / "log", "wb") as log:
            self.process = subprocess.Popen(
                [os.environ["MINIO"], "server", f"--certs-dir={directory}", f"--address={address}:9000", directory / "data"],
                env={"HOME": directory, "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD,
                     "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}, stdout=log, stderr=log)

    def is_ready(self):
        try:
            request("/minio/health/cluster", url=self.endpoint, tls=ssl.create_default_context(cafile=self.certificate))
        except OSError:
            return False
        return True

    def stop(self):
        self.process.kill()
        self.process.wait()
