name: Set up
description: Installs Go and a JDK, and restores the download caches.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26.x" # go.mod would select 1.26.0, without the later fixes
        check-latest: true
        cache-dependency-path: "**/go.sum"
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "17"
    - uses: actions/cache@v4
      with:
        path: ~/.cache/rocketmqtt
        key: rocketmq-${{ runner.os }}-${{ github.job }}-${{ hashFiles('internal/testsupport/rocketmqtest/versions.go') }}
