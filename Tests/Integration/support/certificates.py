"""A self-made authority and certificates signed by it, made with the openssl command."""

import datetime
import ssl
import subprocess
from pathlib import Path

CA_CONFIG = """
[ca]
default_ca = main
[main]
database = {name}.index
serial = {name}.number
crlnumber = {name}.crlnumber
default_md = sha256
default_crl_days = 2
policy = any
[any]
commonName = supplied
"""


class Authority:
    """A certificate authority in `folder`: `NAME.pem`, `NAME.key`."""

    def __init__(self, folder: Path, name="ca", kind="P-256"):
        self.folder, self.name = folder, name
        (folder / f"{name}.cnf").write_text(CA_CONFIG.format(name=name))
        (folder / f"{name}.index").write_text("")
        (folder / f"{name}.crlnumber").write_text("1000\n")
        self.run("req", "-x509", *self.key(kind), "-nodes", "-days", "30", "-subj", f"/CN=test authority {name}",
                 "-addext", "keyUsage=critical,keyCertSign,cRLSign", "-keyout", f"{name}.key", "-out", f"{name}.pem")

    @staticmethod
    def key(kind: str) -> list:
        return ["-newkey", "ec", "-pkeyopt", f"ec_paramgen_curve:{kind}"] if kind.startswith("P-") else ["-newkey", kind]

    def run(self, *arguments) -> None:
        subprocess.run(["openssl", *arguments], check=True, capture_output=True, cwd=self.folder, timeout=30)

    def issue(self, name: str, subject: str | None = None, names="IP:127.0.0.1,DNS:localhost", kind="P-256",
              extensions="") -> Path:
        """Makes `NAME.pem` and `NAME.key`."""
        (self.folder / f"{name}.ext").write_text(f"subjectAltName={names}\n{extensions}\n")
        self.run("req", *self.key(kind), "-nodes", "-utf8", "-subj", subject or f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.csr")
        self.run("x509", "-req", "-in", f"{name}.csr", "-CA", f"{self.name}.pem", "-CAkey", f"{self.name}.key", "-CAcreateserial",
                 "-days", "30", "-extfile", f"{name}.ext", "-out", f"{name}.pem")
        return self.folder / f"{name}.pem"

    def issue_expired(self, name: str) -> Path:
        """The same, for a year that is over."""
        return self.issue_until(name, datetime.datetime(2021, 1, 1, tzinfo=datetime.timezone.utc))

    def issue_until(self, name: str, end: datetime.datetime) -> Path:
        """The same, for the time up to `end`."""
        self.issue(name)
        self.run("ca", "-batch", "-notext", "-config", f"{self.name}.cnf", "-keyfile", f"{self.name}.key", "-cert", f"{self.name}.pem",
                 "-create_serial", "-outdir", ".", "-extfile", f"{name}.ext", "-startdate", "20200101000000Z", "-enddate", f"{end:%Y%m%d%H%M%SZ}",
                 "-in", f"{name}.csr", "-out", f"{name}.pem")
        return self.folder / f"{name}.pem"

    def revocation_list(self, *revoked: str, to: str, days=2, extensions="") -> Path:
        """A list that also has the certificates of these names, beside those of earlier lists."""
        common = ["-config", f"{self.name}.cnf", "-keyfile", f"{self.name}.key", "-cert", f"{self.name}.pem"]
        for name in revoked:
            self.run("ca", *common, "-revoke", f"{name}.pem")
        span = ["-crldays", str(days)] if days else ["-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z"]
        (self.folder / f"{self.name}.cnf").write_text(CA_CONFIG.format(name=self.name) + f"[list]\n{extensions}\n")
        self.run("ca", *common, "-gencrl", "-crlexts", "list", *span, "-out", f"{to}.new")
        (self.folder / f"{to}.new").rename(self.folder / to)
        return self.folder / to


class CertificateFolder(type(Path())):
    """A folder with certificates; `authority` makes more."""

    authority: Authority


def server_context(folder: Path, name="server") -> ssl.SSLContext:
    """For a server that shows the certificate of that name."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / f"{name}.pem", folder / f"{name}.key")
    return context


def make_certificates(folder: Path) -> CertificateFolder:
    """`ca`, `server` and `client` for 127.0.0.1 and localhost, `elsewhere` for another host, and a `stranger` authority
    that signed nothing; each as NAME.pem and NAME.key."""
    folder = CertificateFolder(folder)
    Authority(folder, "stranger")
    folder.authority = Authority(folder)
    folder.authority.issue("server", kind="rsa:2048")
    folder.authority.issue("client")
    folder.authority.issue("elsewhere", names="DNS:elsewhere.example")
    return folder
