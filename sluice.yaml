# Configuration of a Sluice node. Key names are EMQX's. A key can be overridden by an environment variable: SLUICE_ and the
# path with `__` between its parts, e.g. SLUICE_NODE__NAME=sluice@10.0.0.5. Unknown keys and variables are errors.

node:
  name: sluice@127.0.0.1          # name@host
  data_dir: data                  # relative to this file
  # shards: 2                     # threads that serve connections; default: the number of cores

listeners:
  tcp:
    default:
      # Nobody is asked who they are here, so it listens on loopback only. A bind that other machines reach needs
      # `authentication` (docs/guide/security.md), or `allow_anonymous: true`.
      bind: 127.0.0.1:1883
      # proxy_protocol: on        # behind nginx or HAProxy: docs/guide/nginx.md
  ws:
    default:
      bind: 127.0.0.1:8083        # MQTT over WebSocket, path /mqtt
  # ssl:
  #   default:
  #     bind: 0.0.0.0:8883
  #     ssl_options: {certfile: /etc/sluice/cert.pem, keyfile: /etc/sluice/key.pem}

# mqtt:
#   max_packet_size: 1MB
#   max_inflight: 128             # unacknowledged messages towards one client
#   session_expiry_interval: 30d  # for MQTT 3 clients that keep their session

dashboard:
  listeners:
    http:
      bind: 127.0.0.1:18083       # the dashboard and the REST API: docs/guide/dashboard.md. There is no default password.

rules:
  paths: [rules]                  # files and folders; a change is live within a second

log:
  level: info                     # debug, info, notice, warning, error
