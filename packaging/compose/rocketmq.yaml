# Runs two nodes on RocketMQ, behind a load balancer:
#
#   docker build -t rocketmqtt .
#   export SECRET_KEY=... CONSOLE_PASSWORD=... CONSOLE_PORT=9091
#   docker compose -p rocketmqtt-cluster -f packaging/compose/rocketmq.yaml up
#
# The volumes are named after the project (-p). If you first ran this without -p, keep omitting it.
#
# Devices connect to port 1883 of the host. You can stop either node and either name server.
#
# The two CONSOLE variables are optional, and let admin log in at http://localhost:9091. Either node
# answers for both, in the console and to commands:
#
#   docker compose -p rocketmqtt-cluster exec node-1 /rocketmqtt nodes
#   docker compose -p rocketmqtt-cluster exec node-1 /rocketmqtt clients
x-node: &node
  image: rocketmqtt
  pull_policy: never # the image is not published
  restart: always # a reload with "docker kill -s HUP" would cancel unless-stopped
  environment:
    ROCKETMQTT_NAMESRV_ADDR: namesrv-1:9876;namesrv-2:9876
    ROCKETMQTT_PROXY_PROTOCOL_TRUSTED_IPS: &balancer 172.29.83.2
    ROCKETMQTT_FORWARDED_FOR_TRUSTED_IPS: *balancer
    ROCKETMQTT_CONSOLE_PASSWORD: ${CONSOLE_PASSWORD:-} # without one, the console is off
    ROCKETMQTT_USERNAME: fleet
    ROCKETMQTT_SECRET_KEY: ${SECRET_KEY:?choose one}
x-namesrv: &namesrv
  image: apache/rocketmq:5.5.1
  restart: unless-stopped
  command: sh mqnamesrv
services:
  balancer:
    image: haproxy:lts
    restart: unless-stopped
    # The console has no TLS. Without CONSOLE_PORT, Docker picks a free port for it.
    ports: ["1883:1883", "127.0.0.1:${CONSOLE_PORT:-}:9091"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    networks:
      default: {ipv4_address: *balancer}
  node-1:
    <<: *node
    hostname: node-1 # a node is named after its host
    volumes: ["node-1:/data"]
  node-2:
    <<: *node
    hostname: node-2
    volumes: ["node-2:/data"]
  namesrv-1: *namesrv
  namesrv-2: *namesrv
  broker:
    image: apache/rocketmq:5.5.1
    restart: unless-stopped
    command: sh mqbroker -c /etc/broker.conf -n "namesrv-1:9876;namesrv-2:9876"
    # A broker is named after its host, and sessions are assigned to brokers by name.
    hostname: broker-a
    volumes: ["broker:/home/rocketmq/store", "./broker.conf:/etc/broker.conf:ro"]
    depends_on:
      broker-volume: {condition: service_completed_successfully}
  # A new volume belongs to root, but the broker runs as UID 3000.
  broker-volume:
    image: apache/rocketmq:5.5.1
    user: root
    entrypoint: [chown, "3000:3000", /store]
    command: []
    volumes: ["broker:/store"]
networks:
  # The nodes trust only the balancer's PROXY headers, so it has a fixed address outside ip_range.
  default:
    ipam:
      config: [{subnet: 172.29.83.0/24, ip_range: 172.29.83.128/25}]
volumes:
  broker:
  node-1:
  node-2:
