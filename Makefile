# Builds, tests and checks rocketmqtt. docs/design/testing.md describes the targets.

SHELL := bash

GOLANGCI_VERSION := v2.16.0
GOLANGCI         := .tools/golangci-lint-$(GOLANGCI_VERSION)
GOVULNCHECK      := golang.org/x/vuln/cmd/govulncheck@v1.11.0
VULNFLAGS        ?=
FUZZTIME         ?= 60s
BENCH            ?= .
SEARCHMINUTES    ?= 10
STRESSTIME       ?= 5m
BASE             ?=
FILES            ?=
TESTFLAGS        ?=
AREA             ?=
WITHOUT          ?=
META             ?= on
PORT             ?= 1884

# The release has no cgo, and neither do the tests: with it, Pebble would use another allocator and
# another zstd. Only the race detector needs cgo.
CGO_ENABLED := $(if $(filter -race,$(TESTFLAGS)),1,0)
GOFLAGS     := $(shell tests/goflags)

export TESTFLAGS WITHOUT SEARCHMINUTES CGO_ENABLED GOFLAGS

.PHONY: build rocketmqtt run test test-all test-long stress search cluster check tools tools-long lint fmt fuzz bench bench-waits bench-fleet capacity microbench pgo vulncheck dist dist-test clean

build: ## builds the static binary bin/rocketmqtt
	packaging/compile bin/rocketmqtt

rocketmqtt: ## builds ./rocketmqtt, from the same compiled packages as the tests
	go build -buildvcs=false -ldflags=-w -o $@ ./cmd/rocketmqtt

run: rocketmqtt ## builds ./rocketmqtt, and runs the broker until Ctrl-C
	./rocketmqtt serve

# go vet is disabled because "make lint" runs it.
test: ## runs the tests that need only Go, and prints the slowest ones
	set -o pipefail; go test -short -vet=off -json $(TESTFLAGS) ./... | go run ./tests/report $(filter -v,$(TESTFLAGS))

test-all: ## adds all variations, the race detector, mosquitto and a real RocketMQ, and installs what they need
	@tests/run

test-long: ## runs all other tests, or one area of them: make test-long AREA=cluster
	@tests/run long $(AREA)

stress: ## repeats the tests of the changed test files for STRESSTIME, to find flaky ones
	@STRESSTIME='$(STRESSTIME)' BASE='$(BASE)' tests/stress $(FILES)

search: ## looks for bugs with new seeds, in all areas or in one: make search AREA=model
	@tests/run search $(AREA)

# "go run" would not pass SIGTERM on to the program.
cluster: ## runs RocketMQ and two nodes until Ctrl-C; META=off turns the meta module off
	@go build -o tests/.bin/ ./tests/localcluster
	@exec tests/.bin/localcluster -meta '$(META)' -port '$(PORT)'

check: ## runs go vet and the unit tests without the race detector, for quick feedback
	go vet -tags long ./...
	go test -short . ./cmd/... ./internal/...

tools: ## installs the missing dependencies of "make test-all"
	@tests/install

tools-long: ## installs the missing dependencies of "make test-long"
	@tests/install long $(AREA)

# The linters run with the tag "long" (.golangci.yml), and go vet checks the files without it.
lint: $(GOLANGCI) ## runs go vet, also for Windows and macOS, and the linters, and checks formatting and go.mod
	go run ./tests/plain
	go vet ./...
	go -C tests/crossvet run . windows/amd64 darwin/arm64
	$(GOLANGCI) run --allow-serial-runners ./...
	cd bench && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners . ./fleet ./waits ./internal/...
	cd examples/go && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners ./...
	cd tests/console && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners ./...
	$(GOLANGCI) fmt --diff
	go mod tidy -diff
	go -C bench mod tidy -diff
	go -C examples/go mod tidy -diff
	go -C tests/console mod tidy -diff
	go -C tests/crossvet mod tidy -diff

fmt: $(GOLANGCI) ## rewrites dense statements, and formats the code
	go run ./tests/plain -w
	$(GOLANGCI) fmt

$(GOLANGCI):
	GOBIN=$(CURDIR)/.tools/install go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_VERSION)
	mv .tools/install/golangci-lint $@
	rmdir .tools/install

# The fuzzer minimizes every input that adds coverage, which takes most of its time unless the
# attempts are limited.
fuzz: ## runs every fuzz target for FUZZTIME
	@set -eu; \
	for dir in $$(grep -rlE '^func Fuzz' --include='*_test.go' internal | xargs -n1 dirname | sort -u); do \
		for target in $$(go test -list '^Fuzz' ./$$dir | grep '^Fuzz'); do \
			if out=$$(go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1000x ./$$dir 2>&1); then \
				echo "$$dir $$target: $$(echo "$$out" | grep execs | tail -n 1)"; \
			else \
				echo "$$dir $$target:"; echo "$$out"; exit 1; \
			fi; \
		done; \
	done

bench: ## compares with other brokers, measures the cost on RocketMQ, and writes bench/RESULTS.md
	go -C bench run .

bench-fleet: ## runs device fleets on both stores and on mosquitto, and writes bench/FLEET.md; DEVICES=1000000 writes bench/STORED.md, CONNECTED=200000 bench/CONNECTED.md
	go -C bench run ./fleet $(if $(DEVICES),-devices $(DEVICES)) $(if $(CONNECTED),-connected $(CONNECTED))

capacity: ## measures how cost grows with connections, filters and more; writes bench/CAPACITY.md
	go -C bench run . -grow

bench-waits: ## counts the syncs and round trips to RocketMQ for which each operation waits; writes bench/WAITS.md
	go -C bench run ./waits

microbench: ## runs the Go benchmarks that match BENCH
	go test -tags long,nochecks -run '^$$' -bench '$(BENCH)' -benchmem ./internal/...

pgo: ## renews packaging/cpu.pgo, the profile that guides the compiler in the release build
	set -eu; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	go build -trimpath -tags profile,nochecks -o "$$dir" ./cmd/rocketmqtt; \
	PROFILE_DIR=$$dir go -C bench run . -binary "$$dir/rocketmqtt" -brokers rocketmqtt \
		-run 4to4,fanin-qos1,fanout,filters,retained,devices,backend,puback,subscribe -rounds 1 -measure 5500ms >/dev/null; \
	go tool pprof -proto -output packaging/cpu.pgo "$$dir"/*.cpu

# govulncheck examines the standard library of the Go that it finds. -exec sets GOOS only for the
# analysis, so that the tool itself is built for this machine.
vulncheck: ## looks for known vulnerabilities in the dependencies and in the Go of "make dist"
	set -eu; export GOTOOLCHAIN=go$$(<packaging/go-version); \
	for os in linux darwin windows; do \
		echo "GOOS=$$os"; \
		go run -exec "env GOOS=$$os" $(GOVULNCHECK) $(VULNFLAGS) -tags nochecks . ./cmd/rocketmqtt; \
	done

dist: ## builds archives, deb, rpm, image and chart in dist/; PLATFORMS=linux/amd64 builds fewer
	tests/install dist
	packaging/build

dist-test: dist ## installs, upgrades, runs and removes the packages in dist/
	tests/install dist test trust
	tests/dist/run

clean:
	rm -rf rocketmqtt bin/rocketmqtt dist .tools tests/.bin tests/e2e/.tools
