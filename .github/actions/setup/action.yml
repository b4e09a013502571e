name: Set up
description: Installs Go, a JDK, Python and Node.js, and restores the download caches.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        # A change is checked with the Go of the releases, and the nightly jobs use the newest one.
        go-version-file: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'packaging/go-version' || '' }}
        go-version: ${{ github.event_name != 'push' && github.event_name != 'pull_request' && 'stable' || '' }}
        check-latest: true
        cache-dependency-path: "**/go.sum"
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v4
      with:
        node-version-file: tests/e2e/package.json
    - uses: actions/cache@v4
      with:
        path: ~/.cache/rocketmqtt
        key: rocketmq-${{ runner.os }}-${{ github.job }}-${{ hashFiles('internal/testsupport/rocketmqtest/versions.go') }}
