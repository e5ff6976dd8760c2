"""The alarms about access rules judge the cluster as a whole, by the active rules."""

from support import doctor
from support.access import BUILT_IN
from support.cluster import alarms, cores, wait_for_nodes
from support.mqtt import Client
from support.waiting import wait_for

RULE = 'rules:\n  - {permission: deny, topics: ["a"]}'
USERS = f"user_id,password_hash,salt\nmeter,{'0' * 64},salt\n"
LIST = "authorization.sources (file)"


def differing_keys(node) -> list[str]:
    found = [alarm for alarm in node.ask("alarms activated") if alarm["name"] == "access_rules_differ"]
    return found[0]["details"]["keys"] if found else []


def test_nodes_compare_the_loaded_content_with_its_defaults(cluster, tmp_path):
    def start(name, acl, users, tokens):
        (tmp_path / f"{name}.acl").write_text(acl)
        (tmp_path / f"{name}.csv").write_text(USERS)
        (tmp_path / f"{name}.jwks").write_text('{"keys": [{"kty": "oct", "k": "czNjcmV0"}]}')
        authentication = [
            {**BUILT_IN, **users},
            {"mechanism": "password_based", "backend": "file", "path": str(tmp_path / f"{name}.csv")},
            {"mechanism": "jwt", "use_jwks": True, "endpoint": str(tmp_path / f"{name}.jwks"), **tokens},
        ]
        sources = [{"type": "file", "path": str(tmp_path / f"{name}.acl")}]
        return cluster(name, config={"authentication": authentication, "authorization": {"sources": sources}})

    def reload(node, file, text):
        (tmp_path / file).write_text(text)
        return node.ctl("access", "reload", check=False).returncode == 0

    n1 = start("n1", RULE, {}, {})
    n2 = start("n2", RULE.replace('"a"', '"b"'), {"user_id_type": "username"}, {"refresh_interval": "300s"})
    n2.ask("cluster join", n1.mesh, timeout=60)
    wait_for_nodes([n1, n2], 2)
    wait_for(lambda: differing_keys(n1) == [LIST])

    # Both keep their previous lists. The password file shows that the nodes have compared again.
    typo = RULE.replace("permission", "permision")
    assert not reload(n1, "n1.acl", typo) and not reload(n2, "n2.acl", typo)
    reload(n2, "n2.csv", USERS.replace("meter", "pump"))
    wait_for(lambda: differing_keys(n1) == ["authentication (password_based:file)", LIST])
    assert LIST in doctor.only(doctor.examine(n1), "access_differs")["message"]

    # n1 still has the typo on disk, and the same active rule.
    (tmp_path / "n2.csv").write_text(USERS)
    assert reload(n2, "n2.acl", "rules:\n  - {topic: a, who: all, action: all, permission: deny}  # ticket 12\n")
    wait_for(lambda: not differing_keys(n1))
    assert "access_differs" not in doctor.codes(doctor.examine(n1))


def test_a_message_that_any_node_allows_prevents_or_ends_publisher_denied(cluster):
    sources = [{"type": "file", "rules": [{"permission": "allow", "topics": ["ok"]}]}]
    authorization = {"no_match": "deny", "sources": sources}
    n1, n2 = cores(cluster, "n1", "n2", config={"authentication": [BUILT_IN], "authorization": authorization})
    n1.ctl("users", "add", "meter", "s3cret")
    wait_for(lambda: "meter" in n2.ctl("users", "list").stdout)

    def publish(node, name, topic):
        with Client(node.port, name, username="meter", password="s3cret") as client:
            client.publish(topic, qos=1)

    def denied():
        return {alarm for alarm in alarms(n1) if alarm.startswith("publisher_denied")}

    publish(n2, "stray", "ok")
    publish(n1, "stray", "no")
    publish(n1, "wrong", "no")
    assert wait_for(denied) == {"publisher_denied/wrong"}
    publish(n2, "wrong", "ok")
    wait_for(lambda: not denied())
