# Build, test and check rocketmqtt. "make test" is the promise; CONTRIBUTING.md says what the rest is for.

GOLANGCI_VERSION := v2.15.0
GOLANGCI         := .tools/golangci-lint-$(GOLANGCI_VERSION)
FUZZTIME         ?= 60s
BENCH            ?= .
SIMMINUTES       ?= 10
TESTFLAGS        ?=
AREA             ?=

export TESTFLAGS

.PHONY: build test test-long check tools tools-long lint fuzz sim bench bench-fleet capacity microbench dist dist-test clean

build: ## bin/rocketmqtt, static
	CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o bin/rocketmqtt ./cmd/rocketmqtt

test: ## unit tests, process tests and the core guarantees on one RocketMQ cluster, in ten minutes
	@tests/run

test-long: ## everything else, or one area of it: make test-long AREA=cluster
	@tests/run long $(AREA)

check: ## vet, and the unit tests without the race detector, for use while you work
	go vet -tags long ./...
	go test . ./cmd/... ./internal/...

tools: ## installs what "make test" needs and this machine lacks
	@tests/install

tools-long: ## the same for "make test-long"
	@tests/install long $(AREA)

# The linters run with the tag "long" (.golangci.yml), and go vet checks the files without it.
lint: $(GOLANGCI) ## vet, linters, format, go.mod
	go vet ./...
	$(GOLANGCI) run --allow-serial-runners ./...
	cd bench && $(CURDIR)/$(GOLANGCI) run --allow-serial-runners . ./fleet ./internal/...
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
	go test -tags long -count=1 -timeout 0 -v -run '^TestSimulation$$' ./internal/store/changelog -sim.duration $(SIMMINUTES)m

bench: ## this broker beside mosquitto, rumqttd, mochi-mqtt and NATS, and in front of RocketMQ: bench/RESULTS.md
	go -C bench run .

bench-fleet: ## device fleets on both stores, beside mosquitto: bench/FLEET.md
	go -C bench run ./fleet

capacity: ## how the cost grows with the number of connections, filters and more: docs/capacity.md
	go -C bench run . -grow

microbench: ## benchmarks of packages; BENCH names some
	go test -tags long -run '^$$' -bench '$(BENCH)' -benchmem ./internal/...

dist: ## a release of the current commit, in dist/: archives, deb, rpm, image, chart; PLATFORMS="linux/amd64" for some
	tests/install dist
	packaging/build

dist-test: dist ## installs, upgrades, runs and removes what dist/ has
	tests/dist/run

clean:
	rm -rf bin/rocketmqtt dist .tools tests/.bin tests/e2e/.tools
