version: "2"

run:
  timeout: 10m
  tests: true
  build-tags: [long]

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
        # internal/imports_test.go holds the rules between packages; these are about what no package needs.
        everywhere:
          list-mode: lax
          deny:
            - pkg: net/http/pprof
              desc: opens /debug/pprof on the default mux of whoever imports it
            - pkg: io/ioutil
              desc: use io and os
            - pkg: math/rand$
              desc: use math/rand/v2, or crypto/rand
            - pkg: github.com/pkg/errors
              desc: use fmt.Errorf with %w
    govet:
      enable-all: true
      disable:
        - fieldalignment # order fields for the reader; sizes that matter have a test
        - shadow # err in an inner scope is the habit of the language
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
      - path: internal/protocol/server/websocket_test\.go
        linters: [bodyclose] # coder/websocket: the response of Dial need not be closed

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: github.com/rocketmqtt/rocketmqtt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
