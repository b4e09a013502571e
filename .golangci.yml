version: "2"

run:
  timeout: 10m
  tests: true
  build-tags: [long, slow, profile]

linters:
  default: none
  enable:
    - bodyclose
    - depguard
    - errcheck
    - errorlint
    - gocritic
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - revive
    - staticcheck
    - unused
  settings:
    depguard:
      rules:
        # internal/imports_test.go checks the imports between our packages. This list bans packages
        # that no code should import.
        everywhere:
          list-mode: lax
          deny:
            - pkg: net/http/pprof
              desc: importing it exposes /debug/pprof on the default mux
            - pkg: io/ioutil
              desc: use io and os
            - pkg: math/rand$
              desc: use math/rand/v2, or crypto/rand
            - pkg: github.com/pkg/errors
              desc: use fmt.Errorf with %w
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields are ordered for readability, and important sizes have a test
        - shadow # shadowing err is idiomatic Go
    misspell:
      ignore-rules:
        - mosquitto
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: exported
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
  exclusions:
    rules:
      - path: _test\.go
        linters: [errcheck]
        source: defer .*\.Close\(\)
      - path: internal/server/websocket_test\.go
        linters: [bodyclose] # the response from coder/websocket's Dial need not be closed

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: github.com/rocketmqtt/rocketmqtt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
