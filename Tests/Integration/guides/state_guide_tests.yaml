# Inline tests for the recipes of docs/guide/stateful-rules.md, by rule id. test_state_guide.py adds them to the rules.
door:
  - inputs:
      - {at: 0s, topic: plant/oven, payload: {door: open}}
      - {at: 1s, topic: plant/oven, payload: {battery: 80}}
      - {at: 2s, topic: plant/oven, payload: {door: open}}
      - {at: 3s, topic: plant/oven, payload: {door: closed}}
      - {at: 4s, topic: plant/oven, payload: {door: open}}
    until: 1m
    expect:
      published: [{at: 0s, topic: opened/oven}, {at: 4s, topic: opened/oven}]
pressure:
  - inputs:
      - {at: 0s, topic: plant/pump, payload: {metrics: [{name: pressure, value: 7}, {name: flow, value: 1}]}}
      - {at: 10s, topic: plant/pump, payload: {metrics: [{name: flow, value: 1}]}}
      - {at: 1m, topic: plant/pump, payload: {metrics: [{name: pressure, value: 5}]}}
      - {at: 3m, topic: plant/pump, payload: {metrics: [{name: pressure, value: 7}]}}
      - {at: 4m, topic: plant/pump, payload: {metrics: [{name: pressure, value: 5}, {name: flow, value: 9}]}}
    until: 20m
    expect:
      published: [{at: 30s, payload: firing}, {at: 9m, payload: resolved}]
errors:
  - inputs:
      - {at: 0s, topic: plant/pump, payload: {errors: [E1, E3]}}
      - {at: 10s, topic: plant/pump, payload: {battery: 80}}
      - {at: 20s, topic: plant/pump, payload: {errors: [E3]}}
      - {at: 30s, topic: plant/pump, payload: {errors: []}}
    expect:
      published:
        - {at: 0s, topic: error/pump/E1, payload: firing}
        - {at: 0s, topic: error/pump/E3, payload: firing}
        - {at: 20s, topic: error/pump/E1, payload: resolved}
        - {at: 30s, topic: error/pump/E3, payload: resolved}
offline:
  - inputs:
      - {at: 0m, event: client_disconnected, clientid: gateway}
      - {at: 1m, event: client_connected, clientid: gateway}
      - {at: 2m, event: client_disconnected, clientid: gateway}
      - {at: 10m, event: client_connected, clientid: gateway}
    expect:
      published: [{at: 7m, topic: offline/gateway, payload: firing}, {at: 10m, payload: resolved}]
unacknowledged:
  - inputs:
      - {at: 0s, topic: desk/1, qos: 1, id: A}
      - {at: 1s, topic: desk/2, qos: 1, id: B}
      - {at: 2s, topic: desk/3, qos: 0, id: C}
      - {at: 3s, event: message_acked, topic: desk/1, qos: 1, id: A}
    until: 5m
    expect:
      published: [{at: 61s, topic: late/desk/2, payload: B}]
silent:
  - inputs:
      - {at: 0s, topic: plant/oven, clientid: gateway, payload: {temp: 20}}
      - {at: 4m, topic: plant/fridge, clientid: gateway, payload: {temp: null}}
      - {at: 8m, topic: plant/oven, clientid: gateway, payload: {battery: 80}}
    expect:
      published: [{at: 5m, topic: silent/oven, payload: firing}, {at: 8m, topic: silent/oven, payload: resolved}]
over-limit:
  - inputs:
      - {topic: plant/oven, clientid: gateway, payload: {temp: 90}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: null}}
      - {topic: plant/fridge, clientid: gateway, payload: {battery: 80}}
      - {topic: plant/fridge, clientid: gateway, payload: {temp: 9}}
      - {topic: plant/unknown, clientid: gateway, payload: {temp: 999}}
    expect:
      published: [{topic: limit/north/fridge, payload: "9"}]
missing:
  - name: the fridge never speaks
    inputs: [{at: 1m, topic: plant/oven, clientid: gateway, payload: {temp: 20}}]
    until: 2h
    expect:
      published: [{at: 6m, topic: missing/oven, payload: firing}, {at: 1h, topic: missing/fridge, payload: firing}]
mean:
  - inputs:
      - {at: 0s, topic: plant/oven, clientid: gateway, payload: {temp: 20}}
      - {at: 10s, topic: plant/oven, clientid: gateway, payload: {temp: null}}
      - {at: 20s, topic: plant/fridge, clientid: gateway, payload: {battery: 80}}
      - {at: 30s, restart: true}
      - {at: 59s, topic: plant/oven, clientid: gateway, payload: {temp: 23}}
    until: 2m
    expect:
      published:
        - {at: 62s, topic: mean/oven, payload: {device: oven, temp: 21.5, readings: 2, ts: 1767225660000}}
        - {at: 62s, topic: mean/fridge, payload: {device: fridge, temp: null, readings: 0, ts: 1767225660000}}
daily:
  - inputs:
      - {at: 0h, topic: plant/meter, clientid: gateway, payload: {kwh: 1000}}
      - {at: 1h, topic: plant/meter, clientid: gateway, payload: {kwh: null}}
      - {at: 2h, topic: plant/meter, clientid: gateway, payload: {battery: 80}}
      - {at: 3h, topic: plant/meter, clientid: gateway, payload: {kwh: n/a}}
      - {at: 22h, topic: plant/meter, clientid: gateway, payload: {kwh: 1012}}
      - {at: 23h30m, topic: plant/meter, clientid: gateway, payload: {kwh: 1013}}
    until: 48h
    expect:
      published: [{at: 23h2s, payload: "2026-01-01: 12"}, {at: 47h2s, payload: "2026-01-02: 1"}]
  - name: a reset
    inputs:
      - {at: 0h, topic: plant/meter, payload: {kwh: 5000}}
      - {at: 1h, topic: plant/meter, payload: {kwh: 5002}}
      - {at: 2h, topic: plant/meter, payload: {kwh: 0}}
      - {at: 3h, topic: plant/meter, payload: {kwh: 3}}
    until: 24h
    expect:
      published: [{payload: "2026-01-01: 5"}]
hourly:
  - inputs:
      - {at: 1m, topic: plant/truck, clientid: gateway, payload: {readings: [{ts: 1767225660000, temp: 4}]}}
      - {at: 2m, topic: plant/van, clientid: gateway, payload: {battery: 80}}
      - at: 24h
        topic: plant/truck
        clientid: gateway
        payload: {readings: [{ts: 1767225720000, temp: 7}, {ts: 1767225780000, temp: null}]}
    until: 25h
    expect:
      published:
        - {at: 1h2s, payload: "1767225600000: 4.0 in revision 0"}
        - {at: 24h2s, payload: "1767225600000: 5.5 in revision 1"}
jump:
  - inputs:
      - {topic: plant/oven, clientid: gateway, payload: {temp: 25}}
      - {topic: plant/fridge, clientid: gateway, payload: {temp: 4}}
      - {topic: plant/oven, clientid: gateway, payload: {battery: 80}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: null}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: error}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: 40}}
    expect:
      published: [{topic: jump/oven, payload: 25.0 to 40.0}]
shadow:
  - inputs:
      - {topic: plant/oven, clientid: gateway, payload: {temp: 220, loaves: 12}}
      - {topic: plant/fridge, clientid: gateway, payload: {temp: 4, loaves: n/a}}
      - {restart: true}
      - {topic: plant/oven, clientid: gateway, payload: {temp: null, door: open, loaves: 8}}
    expect:
      published: [{payload: 220 closed 12}, {payload: 4 closed 0}, {payload: 220 open 20}]
changes:
  - inputs:
      - {topic: plant/oven/temp, clientid: gateway, payload: "20"}
      - {topic: plant/fridge/temp, clientid: gateway, payload: "4"}
      - {topic: plant/oven/temp, clientid: gateway, payload: "20.4\r\n"}
      - {topic: plant/oven/temp, clientid: gateway, payload: n/a}
      - {topic: plant/oven/temp, clientid: gateway, payload: "20.8"}
    expect: {passes: [true, true, false, false, true]}
