# Builds the image from source, with nothing but Docker or Podman installed:
#
#   docker build -t rocketmqtt .
#   docker run -p 1883:1883 -v rocketmqtt:/data -e ROCKETMQTT_ALLOW_ANONYMOUS=true rocketmqtt
#
# packaging/Dockerfile builds the same image from the binaries of a release.
FROM --platform=$BUILDPLATFORM docker.io/library/golang:1.27 AS build
ARG TARGETARCH
ENV CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH
WORKDIR /src
COPY . .
# A cached base image may have an older patch release than the one that releases are built with.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
	export GOTOOLCHAIN="go$(cat packaging/go-version)" && \
	mkdir -p /out/data && \
	bash packaging/compile /out/rocketmqtt && \
	bash packaging/licenses >/out/LICENSES && \
	cp /etc/ssl/certs/ca-certificates.crt /out/

FROM scratch
COPY --from=build /out/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=65532:65532 /out/data /data
COPY --from=build /out/LICENSES /out/rocketmqtt /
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
