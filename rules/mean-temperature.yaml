# Publishes each device's average temperature every ten seconds. The open windows survive a restart.
version: 2

rules:
  mean-temperature:
    description: the average of ten seconds
    sql: |
      SELECT clientid, round(avg(payload.temp), 1) AS temp, count(payload.temp) AS readings
      FROM "demo/+/temperature"
      GROUP BY clientid, tumblingwindow(ss, 10)
    state: {on_unavailable: skip}   # a cluster without a quorum still accepts these messages
    actions:
      - republish: {topic: demo/mean, payload: "${.}"}
    tests:
      - name: two readings give one average
        inputs:
          - {at: 1s, topic: demo/oven/temperature, clientid: c1, payload: {temp: 20}}
          - {at: 9s, topic: demo/oven/temperature, clientid: c1, payload: {temp: 23}}
        until: 1m
        expect:
          published: [{at: 12s, topic: demo/mean, payload: {clientid: c1, temp: 21.5, readings: 2}}]
