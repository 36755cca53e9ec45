# The whole stack in containers: three stores, three counters, two proxies and the
# monitor. For docker-compose 1.29 and for Compose v2.
#
#   docker compose up --build                  then: curl localhost:8080, or 8081
#   docker compose up -d --scale counter=5     more counters; nothing is reloaded
#   docker compose up -d --scale store=5       more stores: each has its own data
#   docker pause $(docker compose ps -q store | head -n 1)   and the like, to see it survive
#   docker compose down                        keeps the data; with --volumes it goes
#
# Only the proxies and the monitor's page are published, the page on loopback. The
# stores are reachable from this compose network alone; set PINGD_SECRET to have
# them ask for a password there too. (PINGD_INSECURE permits listening inside the
# container's network without one.) Clients of etcd find the stores at etcd:2379.
# With PINGD_SECRET they log in as root: etcdctl --user root:$PINGD_SECRET
x-pingd: &pingd
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 40s # a stop takes what is under way, 30 s at most
  environment: &env
    PINGD_JOIN: store
    PINGD_SECRET: ${PINGD_SECRET:-}
    PINGD_ADMIN_SECRET: ${PINGD_ADMIN_SECRET:-}
    PINGD_APP_SECRET: ${PINGD_APP_SECRET:-}
    PINGD_INSECURE: "true"
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  # The copies share one volume. Each takes the first free one of its directories
  # store-1, store-2 ... and is that node: a new container finds what an old one
  # left. The first starts the cluster, the others join it. Those above three that
  # were scaled away leave it after a minute, so that the rest are a majority again.
  store:
    <<: *pingd
    image: pingd-store:${PINGD_TAG:-latest}
    build: {context: ., target: store, args: {BIN: "${BIN:-source}", VERSION: "${VERSION:-}"}}
    scale: 3
    environment:
      <<: *env
      PINGD_DATA_SLOTS: "true"
      PINGD_ETCD_ADDR: ":2379"
      PINGD_STORE_REMOVE_DEAD: ${PINGD_STORE_REMOVE_DEAD:-1m}
    volumes: ["store:/data"]
    networks:
      default: {aliases: [db, redis, redis-master, sentinel, etcd]} # what applications may know it by

  counter:
    <<: *pingd
    image: pingd-counter:${PINGD_TAG:-latest}
    build: {context: ., target: counter, args: {BIN: "${BIN:-source}", VERSION: "${VERSION:-}"}}
    scale: 3

  # A port for each copy, neither more nor fewer: from a range with room to spare the
  # engine gives a proxy another port each time it starts. Three of them:
  # PINGD_PORTS=8080-8082 docker compose up -d --scale proxy=3
  proxy:
    <<: *pingd
    image: pingd-proxy:${PINGD_TAG:-latest}
    build: {context: ., target: proxy, args: {BIN: "${BIN:-source}", VERSION: "${VERSION:-}"}}
    scale: 2
    ports: ["${PINGD_PORTS:-8080-8081}:8080"]

  monitor:
    <<: *pingd
    image: pingd-monitor:${PINGD_TAG:-latest}
    build: {context: ., target: monitor, args: {BIN: "${BIN:-source}", VERSION: "${VERSION:-}"}}
    environment:
      <<: *env
      HOST_PROC: /host/proc
      HOST_SYS: /host/sys
    volumes: ["monitor:/data", "/proc:/host/proc:ro", "/sys:/host/sys:ro"]
    ports: ["${PINGD_PAGE:-127.0.0.1:19999}:19999"]

volumes:
  store: {}
  monitor: {}
