# A cluster of three nodes on one machine, for development and tests. See deploy/docs/compose.md.
#
#   make image && docker load --input build/dist/metastore-*-amd64.oci.tar
#   docker compose --file deploy/compose.yaml up --wait
#   curl -X PUT -d hello http://127.0.0.1:9121/greeting
#
# The nodes use neither TLS nor authentication. Their client ports are published only on loopback,
# and their peer ports are not published.
name: metastore

x-environment: &environment
  METASTORE_INITIAL_CLUSTER: node1=http://node1:9021,node2=http://node2:9021,node3=http://node3:9021
  METASTORE_NODE_DIR: /var/lib/metastore/data
  METASTORE_STORAGE: ${METASTORE_STORAGE:-memory}

x-node: &node
  image: ${METASTORE_IMAGE:-metastore:0.5.0}
  command:
    - --auto-membership
    - --listen=0.0.0.0
    - --listen-peer-urls=http://0.0.0.0:9021
    - --peer-allow-plaintext
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node sizes its memory from mem_limit. The memory engine keeps its file in /dev/shm.
  mem_limit: 512m
  shm_size: 512m
  restart: unless-stopped
  stop_grace_period: 60s
  healthcheck:
    # A linearizable read succeeds only if the node is part of a cluster that has a quorum.
    test: [CMD, metastorectl, list, --count, --timeout=2, /healthcheck/]
    interval: 5s
    timeout: 5s
    start_period: 60s

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      METASTORE_NAME: node1
      METASTORE_ADVERTISE_PEER_URLS: http://node1:9021
    ports: ["127.0.0.1:9121:9121"]
    volumes: ["node1:/var/lib/metastore"]
  node2:
    <<: *node
    environment:
      <<: *environment
      METASTORE_NAME: node2
      METASTORE_ADVERTISE_PEER_URLS: http://node2:9021
    ports: ["127.0.0.1:9122:9121"]
    volumes: ["node2:/var/lib/metastore"]
  node3:
    <<: *node
    environment:
      <<: *environment
      METASTORE_NAME: node3
      METASTORE_ADVERTISE_PEER_URLS: http://node3:9021
    ports: ["127.0.0.1:9123:9121"]
    volumes: ["node3:/var/lib/metastore"]

volumes:
  node1:
  node2:
  node3:
