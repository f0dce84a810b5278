# Three nodes on one machine, to try a cluster in containers: `podman compose up`, or `docker compose up`.
# They use no TLS, so their ports are published on loopback only. For anything else see docs/guide/production.md.
# The admin ports serve nobody until two nodes have asked for the first token:
#   hash=$(tidegate cluster token secret ops.token)
#   for node in node-1 node-2; do docker compose exec $node tidegate cluster grant-admin ops --sha256 $hash; done
x-node: &node
  image: tidegate
  restart: on-failure
  stop_grace_period: 30s
x-settings: &settings
  TIDEGATE_CLUSTER_NAME: fleet
  TIDEGATE_CLUSTER_BOOTSTRAP: node-1:7600,node-2:7600,node-3:7600
  TIDEGATE_LISTEN_DEVICE: 0.0.0.0:7400
  TIDEGATE_LISTEN_ADMIN: 0.0.0.0:7500
  TIDEGATE_LISTEN_PEER: 0.0.0.0:7600
  TIDEGATE_INSECURE: "true"
services:
  node-1:
    <<: *node
    environment:
      <<: *settings
      TIDEGATE_NODE_ID: "1"
      TIDEGATE_ADVERTISE_DEVICE: node-1:7400
      TIDEGATE_ADVERTISE_ADMIN: node-1:7500
      TIDEGATE_ADVERTISE_PEER: node-1:7600
    ports: ["127.0.0.1:7401:7400", "127.0.0.1:7501:7500"]
    volumes: ["data-1:/data"]
  node-2:
    <<: *node
    environment:
      <<: *settings
      TIDEGATE_NODE_ID: "2"
      TIDEGATE_ADVERTISE_DEVICE: node-2:7400
      TIDEGATE_ADVERTISE_ADMIN: node-2:7500
      TIDEGATE_ADVERTISE_PEER: node-2:7600
    ports: ["127.0.0.1:7402:7400", "127.0.0.1:7502:7500"]
    volumes: ["data-2:/data"]
  node-3:
    <<: *node
    environment:
      <<: *settings
      TIDEGATE_NODE_ID: "3"
      TIDEGATE_ADVERTISE_DEVICE: node-3:7400
      TIDEGATE_ADVERTISE_ADMIN: node-3:7500
      TIDEGATE_ADVERTISE_PEER: node-3:7600
    ports: ["127.0.0.1:7403:7400", "127.0.0.1:7503:7500"]
    volumes: ["data-3:/data"]
volumes: {data-1: {}, data-2: {}, data-3: {}}
