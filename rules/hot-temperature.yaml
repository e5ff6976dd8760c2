# Posts to a web application when a device reports more than 40 degrees. While the application is not running, messages
# wait on disk and are delivered, in order, when it starts.
version: 2

connectors:
  http:
    flask:
      url: "${env:FLASK_URL:-http://127.0.0.1:5000}"
      headers: {content-type: application/json}

actions:
  http:
    hot-temperature:
      connector: flask
      parameters: {method: post, path: /}   # no body: what the rule selected, as JSON
      order: client                         # messages of one device stay in order; devices do not wait for each other
      retry: {initial: 500ms, max: 5s}
      circuit_breaker: {open_for: 5s}       # how long it rests at most after many failures

rules:
  hot-temperature:
    description: more than 40 degrees
    sql: |
      SELECT clientid, topic, payload.temp, timestamp
      FROM "demo/+/temperature"
      WHERE payload.temp > 40
    actions: ["http:hot-temperature"]
    tests:
      - name: 41.5 degrees are posted
        now: 2026-01-01T00:00:00Z
        input: {topic: demo/oven/temperature, clientid: c1, payload: {temp: 41.5}}
        expect:
          output_contains: {clientid: c1, topic: demo/oven/temperature, temp: 41.5}
          requests:
            - {action: "http:hot-temperature", method: POST, url: "http://127.0.0.1:5000/"}
      - name: 40 degrees are not
        input: {topic: demo/oven/temperature, payload: {temp: 40}}
        expect: {matched: false}
      - name: neither is a text
        input: {topic: demo/oven/temperature, payload: {temp: "n/a"}}
        expect: {matched: false}
