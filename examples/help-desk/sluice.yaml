node:
  data_dir: data/sluice

listeners:
  tcp:
    default: {bind: "127.0.0.1:${env:MQTT_PORT:-11883}"}
  ws:
    default: {bind: "127.0.0.1:${env:WS_PORT:-11884}"}

mqtt:
  use_username_as_clientid: true  # Each login has one session, and cannot take another's.

authentication:
  - {mechanism: password_based, backend: built_in_database}

# Everything else is denied. The right to subscribe to a topic includes its history.
authorization:
  sources:
    - type: file
      rules:
        - {permission: allow, who: {username: backend}, action: publish, topics: ["chats/+/+"]}
        - {permission: allow, action: subscribe, topics: ["chats/${username}/+"]}

rules:
  paths: [rules.yaml]

log:
  level: warning
