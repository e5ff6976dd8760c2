"""The recipes of docs/guide/webhook-recipes.md lose nothing against receivers that enforce their services' limits.

One node runs them all. First no service knows its credentials, and then each gets a burst beyond its rate limit.
"""

import contextlib
import json
import re
from dataclasses import dataclass

import pytest

from support import services
from support.broker import ROOT, Sluice, run_sluice
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.services import FORBIDDEN, SECRET, SPEED, TOKEN
from support.waiting import wait_for

SERVICES = {
    "DingTalk": (services.DingTalk, "errcode 310000, errmsg sign not match"),
    "WeCom": (services.WeCom, "errcode 93000, errmsg invalid webhook url"),
    "Feishu": (services.Feishu, "code 19001, msg param invalid: incoming webhook access token invalid ******"),
    "Slack": (services.Slack, "no_service"),
    "Telegram": (services.Telegram, "error_code 400, description Bad Request"),
    "Loki": (services.Loki, "404 page not found"),
    "ClickHouse": (services.ClickHouse, "Table default.readings does not exist"),
}
MARKUP = '<!channel> <@all> <at user_id="all">all</at> *a* _b &amp; c'
NOTES = ['"门" \\ open\nsince 8\t😀', MARKUP, "😀" * 6000, FORBIDDEN, *(f"n{n}" for n in range(21))]
ALERTS = [{"temp": 61 + n, "note": note} for n, note in enumerate(NOTES)]
# No alerts. ClickHouse refuses the first two, and Loki the third.
OTHERS = [{"humidity": 1}, {"temp": None}, {"temp": 1, "note": "x" * services.Loki.MAX_LINE}, {"temp": 2}, {"temp": 2}]
MESSAGES = ALERTS[:10] + OTHERS + ALERTS[10:]
LATER = {"temp": 0}
FASTER = """
version: 2
defaults:
  actions:
    http: {retry: {initial: 20ms}, circuit_breaker: {open_for: 250ms}}
"""


def recipe(name: str) -> str:
    page = (ROOT / "docs/guide/webhook-recipes.md").read_text()
    return re.search(rf"### {name}\n.*?```yaml\n(.*?)```", page, re.S)[1]


def environment(urls: dict[str, str]) -> dict[str, str]:
    return {
        "ROBOT_URL": f"{urls['DingTalk']}/robot/send?access_token={TOKEN}",
        "ROBOT_SECRET": SECRET,
        "WECOM_URL": f"{urls['WeCom']}/cgi-bin/webhook/send?key={TOKEN}",
        "FEISHU_URL": f"{urls['Feishu']}/open-apis/bot/v2/hook/{TOKEN}",
        "FEISHU_SECRET": SECRET,
        "SLACK_URL": f"{urls['Slack']}/services/T0/B0/{TOKEN}",
        "TELEGRAM_URL": urls["Telegram"],
        "TELEGRAM_TOKEN": TOKEN,
        "TELEGRAM_CHAT_ID": "-100123",
        "LOKI_URL": urls["Loki"],
        "CLICKHOUSE_URL": urls["ClickHouse"],
        "CLICKHOUSE_PASSWORD": SECRET,
    }


@dataclass
class Run:
    broker: Sluice
    services: dict[str, services.Service]
    # By service, while it did not know the credentials.
    alarms: dict[str, str]

    def dead_letters(self, name: str) -> list[tuple[str, int]]:
        groups = self.broker.ask("dlq list")
        return [(group["cause"], group["count"]) for group in groups if group["sink"] == sink(name)]


def sink(name: str) -> str:
    return f"http:{name.lower()}~1"


def alarms(broker: Sluice) -> dict[str, str]:
    active = {alarm["name"]: alarm["message"] for alarm in broker.ask("alarms activated")}
    return {name: active[f"action:{sink(name)}"] for name in SERVICES if f"action:{sink(name)}" in active}


@pytest.fixture(scope="module")
def run():
    stand_ins = {name: kind() for name, (kind, _) in SERVICES.items()}
    with contextlib.ExitStack() as stack:
        urls = {}
        for name, service in stand_ins.items():
            service.is_locked = True
            receiver = FaultyReceiver(service).start()
            stack.callback(receiver.stop)
            urls[name] = receiver.url
        rules = {
            f"{name}.yaml": re.sub(r"rate_limit: (\d+)", lambda m: f"rate_limit: {int(m[1]) * SPEED}", recipe(name))
            for name in SERVICES
        }
        rules["ClickHouse.yaml"] += "          retry: {row_timeout: 3s}\n"
        broker = Sluice(rules={**rules, "faster.yaml": FASTER}, env=environment(urls))
        stack.callback(broker.close)
        publisher = Client(broker.start().port, "oven")
        stack.callback(publisher.close)
        publisher.publish_all("plant/1/temp", [json.dumps(message).encode() for message in MESSAGES], 1)
        raised = wait_for(lambda: len(found := alarms(broker)) == len(SERVICES) and found, what=lambda: alarms(broker))
        assert broker.ask("dlq list") == []
        for service in stand_ins.values():
            service.is_locked = False
        # Only rows that are stored meanwhile show that ClickHouse's errors are the bad rows' fault.
        wait_for(
            lambda: (
                broker.sink(sink("ClickHouse"))["failed"] == 2
                or publisher.publish_all("plant/1/temp", [json.dumps(LATER).encode()], 1)
            ),
            what=lambda: broker.sink(sink("ClickHouse")),
        )
        for name in SERVICES:
            wait_for(
                lambda name=name: not any(broker.sink(sink(name))[key] for key in ("queuing", "inflight")),
                what=lambda name=name: broker.sink(sink(name)),
            )
        yield Run(broker, stand_ins, raised)
        broker.terminate()


def test_the_recipes_lose_nothing(run):
    for name, (_, error) in SERVICES.items():
        assert error in run.alarms[name]
        assert run.services[name].throttled > 0, name
    check_chat(run, "DingTalk", "温度告警：", "HTTP 200")
    check_chat(run, "WeCom", "温度告警：", "HTTP 200", less_than="＜")
    check_chat(run, "Feishu", "温度告警：", "HTTP 200", less_than="＜")
    check_chat(run, "Slack", "Too hot: ", "HTTP 400")
    check_chat(run, "Telegram", "Too hot: ", "HTTP 400")
    assert run.services["Telegram"].early == 0

    lines = [json.loads(line) for _, _, line in run.services["Loki"].stored]
    lines = [line for line in lines if json.loads(line["payload"]) != LATER]
    assert [json.loads(line["payload"]) for line in lines] == [m for m in MESSAGES if m != OTHERS[2]]
    assert {(line["clientid"], line["topic"]) for line in lines} == {("oven", "plant/1/temp")}
    assert run.dead_letters("Loki") == [("HTTP 400", 1)]

    stored = sorted(row["temp"] for row in run.services["ClickHouse"].stored if row["temp"] != LATER["temp"])
    assert stored == sorted(m["temp"] for m in MESSAGES if m not in OTHERS[:2])
    assert run.dead_letters("ClickHouse") == [("HTTP 500", 2)]

    wait_for(lambda: all(name.startswith("dead_letters:") for name in alarms(run.broker)), what="the outages' end")
    shown = [
        run.broker.output,
        run.broker.ask("dlq show"),
        *(run.broker.ask("sinks deliveries", sink(n)) for n in SERVICES),
    ]
    assert TOKEN not in str(shown) and SECRET not in str(shown)


def check_chat(run: Run, name: str, prefix: str, cause: str, less_than: str = "<") -> None:
    texts = [f"{prefix}oven {alert['temp']} °C {alert['note']}" for alert in ALERTS if alert["note"] != FORBIDDEN]
    expected = [text[:500].replace("<", less_than) for text in texts]
    assert run.services[name].stored == expected, name
    assert run.dead_letters(name) == [(cause, 1)], name


def test_the_recipes_have_no_warnings(tmp_path):
    for name in SERVICES:
        (tmp_path / f"{name}.yaml").write_text(recipe(name))
    urls = dict.fromkeys(SERVICES, "http://127.0.0.1:1")
    run_sluice("rules", "check", "--strict", str(tmp_path), env=environment(urls))
