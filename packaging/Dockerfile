# Builds the release image from the files that packaging/build (make dist) has put into dist/:
#
#   docker build -t rocketmqtt -f packaging/Dockerfile dist
#   docker run -p 1883:1883 -v rocketmqtt:/data -e ROCKETMQTT_ALLOW_ANONYMOUS=true rocketmqtt
FROM scratch
ARG TARGETARCH
COPY ca-certificates.crt /etc/ssl/certs/
COPY --chown=65532:65532 data /data
COPY linux_${TARGETARCH}/LICENSES linux_${TARGETARCH}/rocketmqtt /
# Configure authentication when you run the container. Metrics and health checks have no
# authentication, so publish port 9090 only to your monitoring systems.
# These values rank below your files, variables and flags.
ENV ROCKETMQTT_IMAGE_BIND_ADDRESS=* ROCKETMQTT_IMAGE_EXPORTER_ADDRESS=* ROCKETMQTT_IMAGE_CONSOLE_ADDRESS=* ROCKETMQTT_IMAGE_DATA_DIR=/data
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 1883 8883 8888 9090 9091
# Without this, Docker takes "docker kill -s HUP" for a stop, and cancels the restart policy.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/rocketmqtt"]
CMD ["serve"]
