# Three cores behind nginx, and a Flask application that receives their webhook: docs/guide/containers.md.
# The addresses are fixed, because the nodes trust nginx's PROXY header by its address.
name: sluice

x-locked-down: &locked-down
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-core: &core
  <<: *locked-down
  image: sluice:latest
  pull_policy: never
  stop_grace_period: 1m
  # The default bounds of queues and retained messages follow this limit.
  mem_limit: 1g
  # Variables for ${env:…} in rule files.
  env_file: .env
  ulimits: {nofile: 65536}
  # Repeats the Dockerfile's check, which an image from `make image` does not carry.
  healthcheck:
    test: [CMD, sluice, ctl, status, --ready]
    interval: 10s
    timeout: 5s
    start_period: 1m

x-cookie: &cookie
  CLUSTER_COOKIE: ${CLUSTER_COOKIE:?put a secret of at least 32 characters in .env}

services:
  n1:
    <<: *core
    environment: {<<: *cookie, SLUICE_NODE__NAME: n1@172.28.83.11}
    networks: {default: {ipv4_address: 172.28.83.11}}
    volumes:
      - n1:/var/lib/sluice
      - ./sluice.yaml:/etc/sluice/sluice.yaml:ro
      - ./rules:/etc/sluice/rules:ro
  n2:
    <<: *core
    environment: {<<: *cookie, SLUICE_NODE__NAME: n2@172.28.83.12}
    networks: {default: {ipv4_address: 172.28.83.12}}
    volumes:
      - n2:/var/lib/sluice
      - ./sluice.yaml:/etc/sluice/sluice.yaml:ro
      - ./rules:/etc/sluice/rules:ro
  n3:
    <<: *core
    environment: {<<: *cookie, SLUICE_NODE__NAME: n3@172.28.83.13}
    networks: {default: {ipv4_address: 172.28.83.13}}
    volumes:
      - n3:/var/lib/sluice
      - ./sluice.yaml:/etc/sluice/sluice.yaml:ro
      - ./rules:/etc/sluice/rules:ro

  nginx:
    <<: *locked-down
    image: nginx:1.28-alpine
    user: "101:101"
    entrypoint: [nginx, -e, stderr, -g, "daemon off; pid /tmp/nginx.pid;"]
    tmpfs: [/tmp]
    mem_limit: 512m
    ulimits: {nofile: 65536}
    networks: {default: {ipv4_address: 172.28.83.10}}
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
    # These ports have no TLS, so only this machine may reach them.
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8083:8083", "127.0.0.1:18083:18083"]
    depends_on:
      n1: {condition: service_healthy}
      n2: {condition: service_healthy}
      n3: {condition: service_healthy}

  receiver:
    <<: *locked-down
    build: receiver
    init: true
    mem_limit: 128m
    networks: {default: {ipv4_address: 172.28.83.20}}

networks:
  default:
    ipam:
      config: [{subnet: 172.28.83.0/24}]

volumes:
  n1:
  n2:
  n3:
