# Inline tests for the recipes of docs/guide/stateful-rules.md, by rule id. test_state_guide.py adds them to the rules.
offline:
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
      published: [{at: 62s, topic: mean/oven, payload: {device: oven, temp: 21.5, readings: 2, ts: 1767225660000}}]
daily:
  - inputs:
      - {at: 0h, topic: plant/meter, clientid: gateway, payload: {kwh: 1000}}
      - {at: 1h, topic: plant/other, clientid: gateway, payload: {kwh: null}}
      - {at: 2h, topic: plant/meter, clientid: gateway, payload: {battery: 80}}
      - {at: 3h, topic: plant/meter, clientid: gateway, payload: {kwh: n/a}}
      - {at: 22h, topic: plant/meter, clientid: gateway, payload: {kwh: 1012}}
      - {at: 23h30m, topic: plant/meter, clientid: gateway, payload: {kwh: 1013}}
    until: 48h
    expect:
      published: [{at: 23h2s, payload: "2026-01-01: 12"}, {at: 47h2s, payload: "2026-01-02: 1"}]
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
      published: [{at: 1h2s, payload: "4.0 in revision 0"}, {at: 24h2s, payload: "5.5 in revision 1"}]
jump:
  - inputs:
      - {topic: plant/oven, clientid: gateway, payload: {temp: 25}}
      - {topic: plant/fridge, clientid: gateway, payload: {temp: 4}}
      - {topic: plant/oven, clientid: gateway, payload: {battery: 80}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: null}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: error}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: 40}}
    expect:
      published: [{topic: jump/oven, payload: 25 to 40}]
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
      - {topic: plant/oven, clientid: gateway, payload: {temp: 20}}
      - {topic: plant/fridge, clientid: gateway, payload: {temp: 4}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: 20.4}}
      - {topic: plant/oven, clientid: gateway, payload: {battery: 80}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: null}}
      - {topic: plant/oven, clientid: gateway, payload: {temp: 20.8}}
    expect: {passes: [true, true, false, false, false, true]}
