# Three servers with side volumes, and a client node. Nodes use mutual TLS, and ACLs deny by default.
# Run ./setup.sh once before the first start: see README.md.
x-node: &node
  image: ${HOLDFAST_IMAGE:-ghcr.io/holdfastdb/holdfast:0.7.0}
  command: [agent]
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]

x-server: &server
  <<: *node
  environment:
    # The management token. server.hcl reads it, and so does the command line in these containers.
    CONSUL_HTTP_TOKEN: ${HOLDFAST_TOKEN:?run ./setup.sh first}
    # consul status asks all servers, which others reach only by HTTPS. Every certificate has the name localhost.
    CONSUL_HTTP_ADDR: https://127.0.0.1:8501
    CONSUL_CACERT: /consul/ca/ca.crt
    CONSUL_TLS_SERVER_NAME: localhost

services:
  a:
    <<: *server
    hostname: a
    ports: ["127.0.0.1:8501:8501"]
    volumes:
      - a-data:/consul/data
      - a-side:/consul/side
      - a-certs:/consul/certs:ro
      - ca:/consul/ca:ro
      - ./node.hcl:/consul/config/node.hcl:ro
      - ./server.hcl:/consul/config/server.hcl:ro
  b:
    <<: *server
    hostname: b
    ports: ["127.0.0.1:8502:8501"]
    volumes:
      - b-data:/consul/data
      - b-side:/consul/side
      - b-certs:/consul/certs:ro
      - ca:/consul/ca:ro
      - ./node.hcl:/consul/config/node.hcl:ro
      - ./server.hcl:/consul/config/server.hcl:ro
  c:
    <<: *server
    hostname: c
    ports: ["127.0.0.1:8503:8501"]
    volumes:
      - c-data:/consul/data
      - c-side:/consul/side
      - c-certs:/consul/certs:ro
      - ca:/consul/ca:ro
      - ./node.hcl:/consul/config/node.hcl:ro
      - ./server.hcl:/consul/config/server.hcl:ro
  client:
    <<: *node
    hostname: client
    volumes:
      - client-data:/consul/data
      - client-certs:/consul/certs:ro
      - ca:/consul/ca:ro
      - ./node.hcl:/consul/config/node.hcl:ro

volumes:
  a-data:
  b-data:
  c-data:
  client-data:
  # A side volume helps only if it is on another disk than the data.
  a-side:
  b-side:
  c-side:
  # setup.sh creates these.
  ca: {external: true, name: holdfast-ca}
  a-certs: {external: true, name: holdfast-a-certs}
  b-certs: {external: true, name: holdfast-b-certs}
  c-certs: {external: true, name: holdfast-c-certs}
  client-certs: {external: true, name: holdfast-client-certs}
