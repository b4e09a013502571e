# Build, test and check rocketmqtt. "make test" is the promise; CONTRIBUTING.md says what the rest is for.

GOLANGCI_VERSION := v2.15.0
GOLANGCI         := .tools/golangci-lint-$(GOLANGCI_VERSION)
FUZZTIME         ?= 60s
BENCH            ?= .
SIMMINUTES       ?= 10
TESTFLAGS        ?=

# Packages whose tests take minutes: they begin first.
LONGTESTS        := ./tests/rocketmq ./tests/cluster ./internal/store/rocketmq ./tests/crash ./tests/e2e ./tests/limits ./internal/store/local ./internal/rocketmqtest
# The same for "make check". These tests mostly wait, so more packages run at once than there are processors.
LONGCHECKS       := ./internal/session ./internal/store/local ./internal/store/rocketmq ./internal/server
TESTPROCS        ?= $(shell getconf _NPROCESSORS_ONLN)

.PHONY: build test check tools lint fuzz sim bench capacity microbench dist dist-test clean

build: ## bin/rocketmqtt, static
	CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o bin/rocketmqtt ./cmd/rocketmqtt

# The end to end tests start the binary, which Go's test cache does not know of: so nothing is taken from the cache.
# go vet is part of lint and check; here it would go through all dependencies once more.
test: tools ## all tests, end to end ones included, with the race detector
	flags=$$(tests/raceflags) && go build $$flags ./cmd/... ./internal/... # first: no test waits for the compiler while others use the processors
	CGO_ENABLED=0 go build -trimpath -o tests/.bin/ ./cmd/rocketmqtt
	RACEFLAGS=$$(tests/raceflags) && export RACEFLAGS && go test $$RACEFLAGS -vet=off -count=1 -timeout 55m -p $(TESTPROCS) $(TESTFLAGS) $(LONGTESTS) ./...
	CGO_ENABLED=0 go -C bench test -trimpath -count=1 -timeout 10m . ./internal/...
	CGO_ENABLED=0 go -C tests/console test -trimpath -count=1 -timeout 5m .

check: ## vet, and the tests of packages that need no RocketMQ, without the race detector: for the work in between
	go vet ./...
	go test -short -p $$((3 * $(TESTPROCS))) $(LONGCHECKS) . ./cmd/... ./internal/...

tools: ## gets what the tests use and this machine lacks: programs, clients, RocketMQ
	@tests/install

lint: $(GOLANGCI) ## vet, linters, format, go.mod
	go vet ./...
	$(GOLANGCI) run --allow-serial-runners ./...
	cd bench && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners . ./internal/...
	cd examples/go && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners ./...
	cd tests/console && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners ./...
	$(GOLANGCI) fmt --diff
	go mod tidy -diff
	go -C bench mod tidy -diff
	go -C examples/go mod tidy -diff
	go -C tests/console mod tidy -diff

$(GOLANGCI):
	GOBIN=$(CURDIR)/.tools/install go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_VERSION)
	mv .tools/install/golangci-lint $@
	rmdir .tools/install

# Before 1.27 Go may report the end of the fuzz time as a failure (golang/go#75804); a real one writes down its input.
fuzz: ## every fuzz target for FUZZTIME
	@set -eu; \
	for dir in $$(grep -rlE '^func Fuzz' --include='*_test.go' internal | xargs -n1 dirname | sort -u); do \
		for target in $$(go test -list '^Fuzz' ./$$dir | grep '^Fuzz'); do \
			if out=$$(go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 5s ./$$dir 2>&1); then \
				echo "$$dir $$target: $$(echo "$$out" | grep execs | tail -n 1)"; \
			elif echo "$$out" | grep -q 'Failing input' || ! echo "$$out" | grep -q 'context deadline exceeded'; then \
				echo "$$dir $$target:"; echo "$$out"; exit 1; \
			fi; \
		done; \
	done

sim: ## simulations of the sessions' changelog of several nodes, new seeds for SIMMINUTES; a seed that fails is printed
	ROCKETMQTT_SIM_MINUTES=$(SIMMINUTES) go test -count=1 -timeout 0 -v -run '^TestSimulation$$' ./internal/store/changelog

bench: ## this broker beside mosquitto, rumqttd, mochi-mqtt and NATS, and in front of RocketMQ: bench/RESULTS.md
	go -C bench run .

capacity: ## how the cost grows with the number of connections, filters and more: docs/capacity.md
	go -C bench run . -grow

microbench: ## benchmarks of packages; BENCH names some
	go test -run '^$$' -bench '$(BENCH)' -benchmem ./internal/...

dist: ## a release of the current commit, in dist/: archives, deb, rpm, image, chart; PLATFORMS="linux/amd64" for some
	tests/install dist
	packaging/build

dist-test: dist ## installs, upgrades, runs and removes what dist/ has
	tests/dist/run

clean:
	rm -rf bin/rocketmqtt dist .tools tests/.bin tests/e2e/.tools
