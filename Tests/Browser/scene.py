"""What the tests put on a cluster."""

from support.api import API
from support.mqtt import Client
from support.waiting import wait_for

RULES = {
    "plant.yaml": """version: 1
archive:
  flow: {trigger: "#", deliveries: ["traced/#"], retention: {max_age: 1d, max_bytes: 1GB}}
rules:
  overheating:
    sql: SELECT clientid, payload.temp AS temp FROM "plant/+" WHERE payload.temp > 80
    actions:
      - function: republish
        args: {topic: "alerts/${clientid}", payload: "${.}"}
message_transformation:
  transformations:
    - name: stamp
      topics: "stamped/#"
      failure_action: drop
      operations: [{key: payload.sender, value: clientid}]
"""
}
MARKUP = "<img src=x onerror=alert(1)><u>markup</u>"
REFUSAL = (400, {"Content-Type": "application/json"}, b'{"error": "the field item is missing"}')


def archived(api: API, topic: str, count: int = 1) -> list[dict]:
    """Waits until the archive has so many messages of a topic."""

    def rows():
        found = api.post("archive/query", {"topic": topic, "events": ["message.publish"], "limit": count})["data"]
        return len(found) == count and found

    return wait_for(rows, what=f"{count} archived messages on {topic}")


def publish(node, topic: str, payloads: list[str], client_id: str = "publisher") -> None:
    with Client(node.port, client_id, version=5) as client:
        client.publish_all(topic, payloads, qos=1)
        client.disconnect()


def add_webhook(nodes, name: str, url: str, **definition) -> None:
    """Its trigger is `NAME/#`. Returns when every node runs it."""
    nodes[0].api.post("webhooks", {"name": name, "trigger": f"{name}/#", "url": url, **definition}, 201)
    for node in nodes:
        wait_for(lambda node=node: node.api.request("GET", f"webhooks/{name}").status == 200)
