# Runs one standalone broker:
#
#   docker build -t rocketmqtt .
#   docker compose -p rocketmqtt -f packaging/compose/alone.yaml up
#
# The volumes are named after the project (-p). If you first ran this without -p, keep omitting it.
#
# Devices connect to port 1883 of the host as the user "fleet". Their password is a signature, as
# described in docs/guides/authentication.md.
services:
  rocketmqtt:
    image: rocketmqtt
    pull_policy: never # the image is not published
    restart: always # a reload with "docker kill -s HUP" would cancel unless-stopped
    ports: ["1883:1883", "127.0.0.1:9090:9090"] # port 9090 has no authentication
    environment:
      ROCKETMQTT_USERNAME: fleet
      ROCKETMQTT_SECRET_KEY: ${SECRET_KEY:?choose one}
    volumes: ["data:/data"]
volumes:
  data:
