"""The OpenAPI document, checked by a validator and used to generate requests."""

import json
import re
import subprocess
import sys
from pathlib import Path

from support.access import BUILT_IN
from support.api import PASSWORD, serve
from support.broker import clean_environment
from support.sizes import size

# Patterns of "METHOD path" that get no generated requests.
EXCLUDED = [
    # They can open a connection or write a configuration.
    r"\w+ (webhooks|connectors|actions).*",
    r"(POST|PUT) rules(/.*)?",
    r"POST dead_letters/replay",
    r"POST operations/(objects|cluster|conf|node)\..*",
    r"POST operations/(rules\.(apply|diff|reload|rollback)|webhooks\.test|sinks\.test|dlq\.replay)",
    # It never ends.
    r"GET sse/.*",
    # They would lock the run out, or make the node unavailable.
    r"POST logout",
    r"\w+ users/.*",
    r"POST operations/(admins\.(update|del)|listeners\.change)",
    r"POST listeners/.*",
    r"DELETE cluster/.*",
]


def test_the_document_is_valid(sluice):
    from openapi_spec_validator import validate

    validate(serve(sluice).api.using(None).get("/api-docs/swagger.json"))


def test_generated_requests_get_no_server_error(sluice, tmp_path):
    node = serve(sluice, config={"authentication": [BUILT_IN]})
    node.ctl("admins", "add", "generator", PASSWORD)
    api = node.api.login("generator")
    document = api.get("/api-docs/swagger.json")
    for path, methods in document["paths"].items():
        for method in list(methods):
            if re.fullmatch("|".join(EXCLUDED), f"{method.upper()} {path.removeprefix('/api/v5/')}"):
                del methods[method]
    assert sum(map(len, document["paths"].values())) > 120
    (tmp_path / "openapi.json").write_text(json.dumps(document))

    # Only the fuzzing phase: the others try methods that the document does not list, which include the excluded ones.
    options = """--phases fuzzing --checks not_a_server_error --seed 1 --generation-database none
        --generation-with-security-parameters false --suppress-health-check all --request-timeout 25 --no-color"""
    command = [Path(sys.prefix) / "bin/schemathesis", "run", "openapi.json", "--url", api.url, *options.split()]
    command += ["--header", f"Authorization: {api.authorization}", "--max-examples", str(size(3, 5))]
    environment = clean_environment(NO_PROXY="127.0.0.1")
    result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=600)
    assert result.returncode == 0, result.stdout + result.stderr
    assert any(entry["operation"] == "api-keys.add" for entry in api.get("audit", limit=10000)["data"])
