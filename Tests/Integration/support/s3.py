"""Object storage on loopback: a small S3 server that verifies signatures with botocore, MinIO and SeaweedFS."""

import base64
import hashlib
import http.server
import re
import subprocess
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from pathlib import Path
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.session import Session

from .broker import free_port, to_yaml
from .processes import fetched
from .waiting import wait_for

KEY_ID, SECRET, REGION, BUCKET = "sluice-test", "not/a+real-secret", "eu-west-1", "mqtt"
ENVIRONMENT = {"S3_SECRET": SECRET, "S3_WRONG": "another-secret"}


def uploading(port: int, secret="S3_SECRET", bucket=BUCKET, connector=None, **archive) -> dict[str, str]:
    """A rule file with the archive `flow`, which uploads below `plant-1/`."""
    store = {"host": "127.0.0.1", "port": port, "region": REGION, "access_key_id": KEY_ID}
    store |= {"secret_access_key": f"${{env:{secret}}}", **(connector or {})}
    flow = {"upload": {"connector": "store", "bucket": bucket, "prefix": "plant-1/"}, **archive}
    return {"archive.yaml": to_yaml({"version": 1, "connectors": {"s3": {"store": store}}, "archive": {"flow": flow}})}


def entity_tag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self, status, body=b"", headers=()):
        if self.fault in ("cut", "cut without length"):
            return self.cut_off(status, body, has_length=self.fault == "cut")
        self.server.store.sent += len(body)
        self.send_response(status)
        for name, value in [("Content-Length", len(body)), *headers]:
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status, code, headers=()):
        self.answer(status, f"<Error><Code>{code}</Code></Error>".encode(), headers)

    def cut_off(self, status: int, body: bytes, has_length: bool) -> None:
        """Ends the connection after half of the body."""
        self.send_response(status)
        self.send_header(*(("Content-Length", str(len(body))) if has_length else ("Connection", "close")))
        self.end_headers()
        self.wfile.write(body[: len(body) // 2])
        self.close_connection = True

    def is_signed(self, url, body) -> bool:
        """As AWS, which encodes the path and the parameters itself."""
        scope = rf"AWS4-HMAC-SHA256 Credential={KEY_ID}/\d+/{REGION}/s3/aws4_request"
        found = re.fullmatch(rf"{scope}, ?SignedHeaders=(\S+), ?Signature=(\w+)", self.headers["Authorization"] or "")
        if not found or self.headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest():
            return False
        signed = found[1].split(";")
        if any(name.lower().startswith("x-amz-") and name.lower() not in signed for name in self.headers):
            return False
        path = urllib.parse.quote(urllib.parse.unquote(url.path))
        parameters = urllib.parse.parse_qsl(url.query, keep_blank_values=True)
        headers = {name: self.headers[name] or "missing" for name in signed}
        request = AWSRequest(self.command, f"http://{self.headers['Host']}{path}", headers, params=dict(parameters))
        request.context["timestamp"] = self.headers["x-amz-date"]
        signer = S3SigV4Auth(Credentials(KEY_ID, SECRET), "s3", REGION)
        return found[2] == signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)

    def serve(self):
        store, url = self.server.store, urllib.parse.urlsplit(self.path)
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        bucket, _, key = urllib.parse.unquote(url.path)[1:].partition("/")
        store.requests.append((self.command, key))
        self.fault = store.fault(self, key)
        is_conditional = self.headers["If-None-Match"] == "*" and store.has_conditions
        if store.is_down or self.fault == "reset":
            self.close_connection = True
        elif self.fault == "silence":
            self.rfile.read(1)
            self.close_connection = True
        elif isinstance(self.fault, tuple):
            self.refuse(*self.fault)
        elif not self.is_signed(url, body):
            self.refuse(403, "SignatureDoesNotMatch")
        elif bucket != BUCKET:
            self.refuse(404, "NoSuchBucket")
        elif self.command == "PUT" and key in store.stored and is_conditional:
            self.refuse(412, "PreconditionFailed")
        elif (
            self.command == "PUT"
            and self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode()
        ):
            # As a bucket with Object Lock.
            self.refuse(400, "InvalidRequest")
        elif self.command == "PUT":
            store.stored[key] = (body, self.headers["x-amz-meta-sha256"])
            self.answer(200)
        elif not key:
            self.list(dict(urllib.parse.parse_qsl(url.query)))
        elif key not in store.stored:
            self.refuse(404, "NoSuchKey")
        else:
            first, last = map(int, re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers["Range"]).groups())
            self.answer(206, store.stored[key][0][first : last + 1], [("x-amz-meta-sha256", store.stored[key][1])])

    def list(self, query):
        store = self.server.store
        after = base64.b64decode(query.get("continuation-token", "")).decode() or query.get("start-after", "")
        keys = [key for key in sorted(store.stored) if key.startswith(query["prefix"]) and key > after]
        keys = [key for key in keys if key not in store.unlisted]
        page = keys[: store.page_size]
        parts = [
            f"<Contents><Key>{escape(k)}</Key><Size>{len(body)}</Size><ETag>{entity_tag(body)}</ETag></Contents>"
            for k in page
            for body, _ in [store.stored[k]]
        ]
        more = str(page != keys).lower()
        if page != keys:
            parts.append(
                f"<NextContinuationToken>{base64.b64encode(page[-1].encode()).decode()}</NextContinuationToken>"
            )
        self.answer(
            200, f"<ListBucketResult><IsTruncated>{more}</IsTruncated>{''.join(parts)}</ListBucketResult>".encode()
        )

    do_GET = do_PUT = serve


class SmallS3:
    """One bucket in memory. `sent` counts the bytes of its answers' bodies.

    `fault(request, key)` may give the arguments of `Handler.refuse`, "reset", "silence", "cut" or "cut without length".
    """

    def __init__(self, page_size=2):
        self.stored, self.sent, self.is_down, self.page_size = {}, 0, False, page_size
        self.fault: Callable[[Handler, str], tuple | str | None] = lambda request, key: None
        self.requests: list[tuple[str, str]] = []
        self.has_conditions = True
        self.unlisted: set[str] = set()
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.store, self.port = self, self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()

    def objects(self) -> dict[str, bytes]:
        return {key: body for key, (body, _) in dict(self.stored).items()}

    def put(self, key: str, body: bytes) -> None:
        self.stored[key] = (body, "")

    def stop(self) -> None:
        self.is_down = True

    def start(self) -> None:
        self.is_down = False

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class RealS3:
    """A server of `make soak`, read with botocore. A subclass has `command()`, `environment` and `is_ready()`."""

    def __init__(self, folder: Path):
        self.folder, self.port, self.process = folder, free_port(), None
        key = {"aws_access_key_id": KEY_ID, "aws_secret_access_key": SECRET}
        self.client = Session().create_client("s3", REGION, endpoint_url=f"http://127.0.0.1:{self.port}", **key)
        self.start()

    def prepare(self) -> None:
        if not self.client.list_buckets()["Buckets"]:
            self.client.create_bucket(Bucket=BUCKET, CreateBucketConfiguration={"LocationConstraint": REGION})

    def objects(self) -> dict[str, bytes]:
        keys = [entry["Key"] for entry in self.client.list_objects_v2(Bucket=BUCKET).get("Contents", [])]
        return {key: self.client.get_object(Bucket=BUCKET, Key=key)["Body"].read() for key in keys}

    def put(self, key: str, body: bytes) -> None:
        self.client.put_object(Bucket=BUCKET, Key=key, Body=body)

    def start(self) -> None:
        environment = {"HOME": str(self.folder), **self.environment}
        self.process = subprocess.Popen(self.command(), cwd=self.folder, env=environment)
        try:
            wait_for(self.is_ready, 60, type(self).__name__)
            self.prepare()
        except Exception:
            self.stop()
            raise

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def close(self) -> None:
        self.stop()


def answers(port: int, path: str) -> bool:
    try:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return opener.open(f"http://127.0.0.1:{port}{path}", timeout=2).status == 200
    except (urllib.error.URLError, ConnectionError, TimeoutError):
        return False


class MinIO(RealS3):
    environment = {"MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_SITE_REGION": REGION}  # noqa: RUF012
    environment |= dict.fromkeys(("MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"), "off")

    def command(self) -> list[str]:
        return [fetched("minio", "minio"), "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "minio"]

    def is_ready(self) -> bool:
        return answers(self.port, "/minio/health/cluster")


class SeaweedFS(RealS3):
    """A master, a volume server, a filer and the S3 gateway in one process, each with an HTTP and a gRPC port."""

    environment = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}  # noqa: RUF012
    environment |= {"AWS_EC2_METADATA_DISABLED": "true"}

    def __init__(self, folder: Path):
        self.ports = {f"{part}.port": free_port() for part in ("master", "volume", "filer")}
        self.ports |= {f"{part}.port.grpc": free_port() for part in ("master", "volume", "filer", "s3")}
        super().__init__(folder)

    def command(self) -> list[str]:
        options = {"ip": "127.0.0.1", "ip.bind": "127.0.0.1", "s3.port": self.port, "s3.port.iceberg": 0, **self.ports}
        options |= {"master.telemetry": "false", "master.peers": "none", "master.volumeSizeLimitMB": 64}
        options |= {"dir": self.folder, "volume.max": 32, "volume.minFreeSpace": "10MiB"}
        options |= {"filer.localSocket": "filer.sock", "s3.localSocket": "s3.sock"}
        flags = [f"-{name}={value}" for name, value in options.items()]
        return [fetched("seaweedfs", "weed"), f"-logdir={self.folder}", "server", "-s3", *flags]

    def is_ready(self) -> bool:
        return answers(self.port, "/healthz")

    def prepare(self) -> None:
        """Once a volume exists, which the first write causes, writes wait until the master has run for 15 s."""
        super().prepare()
        for _ in range(2):
            self.put("probe", b"probe")
        self.client.delete_object(Bucket=BUCKET, Key="probe")

    def stop(self) -> None:
        """No option moves these sockets out of /tmp."""
        super().stop()
        for part in ("master", "volume", "filer", "s3"):
            Path(f"/tmp/seaweedfs-{part}-grpc-{self.ports[f'{part}.port.grpc']}.sock").unlink(missing_ok=True)
