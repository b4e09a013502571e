# Takes the place of the eclipse-mosquitto image, with its mosquitto.conf and its data. Edit your
# own Compose file to look like this one, and run:
#
#   docker build -t rocketmqtt .
#   docker compose up -d
#
# Keep the names of your project and your service, so that Compose stops mosquitto first, and keep
# your ports and volumes. Remove any command or entrypoint, because this image has no shell.
services:
  mosquitto:
    image: rocketmqtt
    pull_policy: never # the image is not published
    restart: always # a reload with "docker kill -s HUP" would cancel unless-stopped
    # mosquitto's image has given the data directory to this user, or to PUID and PGID. For a new
    # directory, run: sudo chown 1883:1883 mosquitto/data
    user: "1883:1883"
    working_dir: / # relative paths mean the same as in mosquitto's image
    environment:
      ROCKETMQTT_CONF: /mosquitto/config/mosquitto.conf # also for the health check and "exec"
      ROCKETMQTT_IMAGE_DATA_DIR: /mosquitto/data/rocketmqtt-data # without a persistence_location
    healthcheck:
      # "status" would also fail while a bridge is down, and keep dependent services from starting.
      test: [CMD, /rocketmqtt, stats, clients]
      interval: 10s
      start_period: 10m # for the import of a large mosquitto.db
    ports: ["1883:1883"]
    volumes:
      - ./mosquitto/config:/mosquitto/config
      - ./mosquitto/data:/mosquitto/data
      - ./mosquitto/log:/mosquitto/log
