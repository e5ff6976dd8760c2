"""What access control asks over https, an authenticator, an authorizer and a set of keys: whom the broker believes."""

import base64
import shutil

import pytest

from support.access import connack, token
from support.certificates import server_context

pytestmark = pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")

# One answer to all questions.
ANSWER = {"result": "allow", "keys": [{"kty": "oct", "k": base64.urlsafe_b64encode(b"key").rstrip(b"=").decode()}]}

# The certificate that the service shows, `ssl` in the broker's configuration, and whether that is enough.
TRUST = {
    "its authority": ("server", {"cacertfile": "ca.pem"}, True),
    "another authority": ("server", {"cacertfile": "stranger.pem"}, False),
    "the system's authorities": ("server", {}, False),
    "a certificate for another host": ("elsewhere", {"cacertfile": "ca.pem"}, False),
    "no verification": ("elsewhere", {"verify": "verify_none"}, True),
}


class Asked:
    """A service, what the broker's configuration says of it, and whether it is to be believed."""

    def __init__(self, certificates, service, certificate: str, tls: dict, is_believed: bool):
        self.service, self.is_believed = service(lambda request: (200, ANSWER), server_context(certificates, certificate)), is_believed
        self.tls = {key: str(certificates / value) if key == "cacertfile" else value for key, value in tls.items()}

    def check(self, broker) -> None:
        """Whom the broker does not believe it tells nothing, and the operator why."""
        assert bool(self.service.seen) == self.is_believed
        if not self.is_believed:
            broker.wait_for_output(r"error=\".*certificate")


@pytest.fixture(params=TRUST)
def asked(request, certificates, service):
    return Asked(certificates, service, *TRUST[request.param])


def test_an_authenticator_has_to_prove_itself(sluice, asked):
    broker = sluice({"authentication": [{
        "mechanism": "password_based", "backend": "http", "url": asked.service.url, "ssl": asked.tls,
        "body": {"username": "${username}", "password": "${password}"}}]})
    assert connack(broker.port, username="ann", password="pw") == (0 if asked.is_believed else 0x88)
    asked.check(broker)


def test_an_authorizer_has_to_prove_itself(sluice, client, topic, asked):
    broker = sluice({"authorization": {"sources": [{
        "type": "http", "url": asked.service.url, "ssl": asked.tls, "body": {"topic": "${topic}"}}]}})
    assert client(broker, version=5).publish(topic, qos=1) == (0x10 if asked.is_believed else 0x87)
    asked.check(broker)


def test_a_set_of_keys_is_taken_from_who_can_prove_itself(sluice, asked):
    broker = sluice({"authentication": [{"mechanism": "jwt", "use_jwks": True, "endpoint": asked.service.url, "ssl": asked.tls}]})
    assert connack(broker.port, username="ann", password=token({"sub": "ann"})) == (0 if asked.is_believed else 0x88)
    asked.check(broker)
