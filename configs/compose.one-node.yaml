# One node, with the console at http://127.0.0.1:8080 and S3 at http://127.0.0.1:8480:
#   docker compose -f configs/compose.one-node.yaml up -d --build
#   docker compose -f configs/compose.one-node.yaml exec dynafs dynafs credentials
name: dynafs

services:
  dynafs:
    image: dynafs:latest
    build: ..
    # No image is published: never pull one of this name.
    pull_policy: build
    hostname: n1
    command: [serve]
    environment:
      DYNAFS_DATA: /data
      DYNAFS_LISTEN: 0.0.0.0
      # Remove this before you publish the ports beyond 127.0.0.1, unless a TLS proxy is in front. The node then serves
      # HTTPS, and clients trust /data/ca.pem.
      DYNAFS_HTTP_ALLOW_PLAIN: "true"
      # Optional: buckets to create, separated by commas, and a first key instead of a generated one.
      DYNAFS_BUCKETS: ${DYNAFS_BUCKETS:-}
      DYNAFS_ACCESS_KEY_ID: ${DYNAFS_ACCESS_KEY_ID:-}
      DYNAFS_SECRET_ACCESS_KEY: ${DYNAFS_SECRET_ACCESS_KEY:-}
      # Optional, for encryption: files of the folder $DYNAFS_KEYS, such as /run/keys/master.key. The second one is
      # for a rotation. See dynafs/docs/operating/encryption.md.
      DYNAFS_MASTER_KEY_FILE: ${DYNAFS_MASTER_KEY_FILE:-}
      DYNAFS_MASTER_KEY_PREVIOUS_FILE: ${DYNAFS_MASTER_KEY_PREVIOUS_FILE:-}
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8480:8480"]
    volumes: ["data:/data", "${DYNAFS_KEYS:-/dev/null}:/run/keys:ro"]
    restart: unless-stopped
    stop_grace_period: 30s
    read_only: true
    tmpfs: ["/tmp:size=64m,mode=1777"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    mem_limit: 1g
    pids_limit: 256
    ulimits:
      nofile: 16384

volumes:
  data: {}
