# Runs two nodes on RocketMQ, behind a load balancer:
#
#   docker compose -f packaging/compose/rocketmq.yaml up
#
# Devices connect to port 1883 of the host. You can stop either node and either name server.
x-node: &node
  image: rocketmqtt
  restart: unless-stopped
  environment:
    ROCKETMQTT_NAMESRV_ADDR: namesrv-1:9876;namesrv-2:9876
    ROCKETMQTT_USERNAME: fleet
    ROCKETMQTT_SECRET_KEY: ${SECRET_KEY:?choose one}
x-namesrv: &namesrv
  image: apache/rocketmq:5.4.0
  restart: unless-stopped
  command: sh mqnamesrv
services:
  balancer:
    image: haproxy:lts
    restart: unless-stopped
    ports: ["1883:1883"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
  node-1:
    <<: *node
    volumes: ["node-1:/data"]
  node-2:
    <<: *node
    volumes: ["node-2:/data"]
  namesrv-1: *namesrv
  namesrv-2: *namesrv
  broker:
    image: apache/rocketmq:5.4.0
    restart: unless-stopped
    command: sh mqbroker -n "namesrv-1:9876;namesrv-2:9876"
    # Messages are deleted with this container. To keep them, mount a directory that is writable by
    # UID 3000 at /home/rocketmq/store.
volumes:
  node-1:
  node-2:
