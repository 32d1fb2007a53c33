# Three daemons on one host, with the Redis protocol for other containers. From the project's directory:
#
#   export SECRETS_DIR=$HOME/hearsay-secrets SECRETS_OWNER=$(id -u)
#   install -d -m 0700 "$SECRETS_DIR"
#   (umask 077; bin/hearsay network-key > "$SECRETS_DIR/fleet.key"; openssl rand -hex 24 > "$SECRETS_DIR/redis-password")
#   docker compose -f config/compose.yaml up --build --wait
#   docker compose -f config/compose.yaml exec hearsay-1 hearsay members
#
# An application in this file uses redis://:PASSWORD@hearsay-1:6379, and starts when that daemon has the map:
#
#   depends_on: { hearsay-1: { condition: service_healthy } }
#
# Keep the secrets outside of the project: config/ is copied into the image. docs/operating/deploy.md explains the settings.
name: hearsay

x-daemon: &daemon
  image: hearsay:0.10.0
  pull_policy: never
  # Compose mounts a secret with the owner and mode that it has on the host.
  user: ${SECRETS_OWNER:?the user id that owns the files in SECRETS_DIR}
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  restart: unless-stopped
  # The drain may take 20s.
  stop_grace_period: 30s
  secrets: [fleet.key, redis-password]
  environment:
    HEARSAY_NETWORK_KEY: /run/secrets/fleet.key
    HEARSAY_BOOTSTRAP: /dns4/hearsay-1/tcp/4001,/dns4/hearsay-2/tcp/4001,/dns4/hearsay-3/tcp/4001
    HEARSAY_BOOTSTRAP_EXPECT: '3'
    HEARSAY_METRICS_LISTEN: 0.0.0.0:9464
    HEARSAY_REDIS_LISTEN: 0.0.0.0:6379
    HEARSAY_REDIS_ALLOW_REMOTE: 'true'
    HEARSAY_REDIS_PASSWORD_FILE: /run/secrets/redis-password
  healthcheck:
    test: [CMD, hearsay, ready]
    interval: 10s
    timeout: 10s
    start_period: 5m

services:
  hearsay-1:
    <<: *daemon
    build: { context: .., dockerfile: config/Containerfile }
    hostname: hearsay-1
    volumes: ['data-1:/var/lib/hearsay']
    ports: ['127.0.0.1:6379:6379']
  hearsay-2:
    <<: *daemon
    hostname: hearsay-2
    volumes: ['data-2:/var/lib/hearsay']
  hearsay-3:
    <<: *daemon
    hostname: hearsay-3
    volumes: ['data-3:/var/lib/hearsay']

volumes:
  data-1:
  data-2:
  data-3:

secrets:
  fleet.key:
    file: ${SECRETS_DIR:?the directory with fleet.key and redis-password}/fleet.key
  redis-password:
    file: ${SECRETS_DIR:?the directory with fleet.key and redis-password}/redis-password
