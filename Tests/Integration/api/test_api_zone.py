"""`/configs/global_zone`."""

import pytest

from support.access import suback
from support.api import serve
from support.mqtt import Closed
from support.waiting import wait_for
from support.websocket import WebSocketClient

ZONE = "configs/global_zone"
TOPIC_ALIAS = 0x23

EMQX_DEFAULTS = {
    "mqtt": {
        **{"idle_timeout": "15s", "max_packet_size": "1MB", "max_clientid_len": 65535, "max_topic_levels": 128},
        **{"max_topic_alias": 65535, "retain_available": True, "wildcard_subscription": True},
        **{"shared_subscription": True, "shared_subscription_strategy": "round_robin", "strict_mode": False},
        **{"shared_subscription_initial_sticky_pick": "random", "exclusive_subscription": False},
        **{"ignore_loop_deliver": False, "response_information": "", "server_keepalive": "disabled"},
        **{"keepalive_backoff": 0.75, "keepalive_multiplier": 1.5, "keepalive_check_interval": "30s"},
        **{"retry_interval": "infinity", "use_username_as_clientid": False, "peer_cert_as_username": "disabled"},
        **{"peer_cert_as_clientid": "disabled", "client_attrs_init": [], "clientid_override": "disabled"},
        **{"session_expiry_interval": "30d", "message_expiry_interval": "infinity", "max_awaiting_rel": 100},
        **{"max_qos_allowed": 2, "mqueue_priorities": "disabled", "mqueue_default_priority": "lowest"},
        **{"mqueue_store_qos0": True, "max_mqueue_len": 1000, "max_inflight": 32, "max_subscriptions": "infinity"},
        **{"upgrade_qos": False, "await_rel_timeout": "300s"},
    },
    "flapping_detect": {"enable": False, "window_time": "1m", "max_count": 15, "ban_time": "5m"},
    "force_shutdown": {"enable": True, "max_mailbox_size": 1000, "max_heap_size": "32MB"},
    "force_gc": {"enable": True, "count": 16000, "bytes": "16MB"},
    "durable_sessions": {"enable": False, "batch_size": 100, "heartbeat_interval": "5000ms"},
}


def test_a_script_reads_changes_and_writes_the_zone(sluice, client):
    node = serve(sluice, websocket=True)
    earlier, zone = client(node), node.api.get(ZONE)
    zone["mqtt"] |= {"max_packet_size": "4MB", "exclusive_subscription": True}
    assert node.api.role("viewer").error("PUT", ZONE, zone)[0] == 403
    assert node.api.put(ZONE, zone) == zone
    assert set(node.ask("conf shared")) == {"mqtt.max_packet_size", "mqtt.exclusive_subscription"}
    reader = client(node)
    assert reader.subscribe("$exclusive/t") == [0]
    with WebSocketClient(node.ws_port) as browser:
        browser.publish("t", b"x" * (3 << 20), qos=1)
    assert len(reader.message().payload) == 3 << 20
    node.api.put(ZONE, {"mqtt": {"max_packet_size": 1024}})
    earlier.publish("t", b"x" * 2000, qos=1)
    with pytest.raises((Closed, ConnectionError)):
        client(node).publish("t", b"x" * 2000, qos=1)
    node.kill()
    assert node.start().api.get(ZONE)["mqtt"]["max_packet_size"] == 1024


def test_emqxs_defaults_are_accepted_and_applied(sluice, client):
    node = serve(sluice)
    node.api.put(ZONE, EMQX_DEFAULTS)
    client(node, "a")
    shown = node.api.get("clients/a")
    assert [shown[f"{name}_max"] for name in ("inflight", "mqueue", "subscriptions")] == [32, 1000, "infinity"]


def test_capabilities_change_at_once_and_tuning_keys_get_a_warning(sluice, client):
    node = serve(sluice)
    earlier = client(node, version=5)
    limits = {"max_topic_alias": 1, "max_qos_allowed": 1, "wildcard_subscription": False}
    reply = node.api.request("PUT", ZONE, {"mqtt": limits, "force_shutdown": {"max_heap_size": "64MB"}})
    assert reply.status == 200 and reply.headers["sluice-warning"].endswith(": force_shutdown.max_heap_size")
    assert earlier.publish("t", b"", qos=1, properties={TOPIC_ALIAS: 9}) < 0x80
    later = client(node, version=5)
    assert suback(later, "t", "t/#", qos=2) == [1, 0xA2]
    with pytest.raises(Closed):
        later.publish("t", b"", qos=1, properties={TOPIC_ALIAS: 9})


def test_fewer_topic_levels_also_apply_to_a_busy_topic(sluice, client):
    node = serve(sluice)
    publisher = client(node)
    publisher.publish_all("a/b/c/d", ["x"] * 3, 1)
    node.api.put(ZONE, {"mqtt": {"max_topic_levels": 3}})
    with pytest.raises((Closed, ConnectionError)):
        publisher.publish("a/b/c/d", "x", qos=1)


def test_flapping_detection_starts_at_once(sluice, client):
    node = serve(sluice)
    node.api.put(ZONE, {"flapping_detect": {"enable": True, "max_count": 2}})
    for _ in range(2):
        client(node, "restless").disconnect()
    wait_for(lambda: [ban["who"] for ban in node.api.get("banned")["data"]] == ["restless"])


def test_a_value_without_effect_changes_nothing(sluice):
    node = serve(sluice, env={"SLUICE_MQTT__MAX_MQUEUE_LEN": "5"})
    before = node.api.get(ZONE)
    for root, key, value, cause in [
        ("mqtt", "use_username_as_clientid", True, "restart"),
        ("mqtt", "max_mqueue_len", 6, "environment variable"),
        ("mqtt", "mqueue_priorities", {"t": 1}, "cannot change"),
        ("mqtt", "max_inflihgt", 1, "cannot change"),
        ("mqtt", "max_inflight", 0, "max_inflight"),
        ("mqtt", "response_information", "${file:/etc/hostname}", "single value"),
        ("durable_sessions", "enable", True, "cannot change"),
        ("retainer", "max_payload_size", "2MB", "cannot change"),
    ]:
        body = {"mqtt": {"upgrade_qos": True}}
        body.setdefault(root, {})[key] = value
        error = node.api.put(ZONE, body, 400)
        assert error["code"] == "UPDATE_FAILED" and cause in error["message"], error
    assert node.api.error("PUT", ZONE, {"mqtt": 1})[0] == 400
    assert node.api.get(ZONE) == before
