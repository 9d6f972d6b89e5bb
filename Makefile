# Run `make` without arguments to list the targets.

GO      ?= go
DATA    ?= data
URL     := http://127.0.0.1:8080
BUF_MOD := tools/buf/go.mod

# Without debug information, as in a release, a binary links faster. Stack traces and profiles do not need it.
GO_LDFLAGS ?= -s -w

# Go's result cache does not track the programs that a test starts, so such tests use TEST and the
# others CACHED_TEST. `make lint` runs vet.
GO_TEST     = $(GO) test -vet=off $(if $(SHORT),-short) $(TEST_FLAGS)
TEST        = $(GO_TEST) -count=1
CACHED_TEST = $(GO_TEST) $(if $(UNCACHED),-count=1)

# Raft's lease and etcd's calls time out when a cluster gets no CPU time for a second or so. Tests with real clusters
# therefore run two at a time, and Go compiles nothing beside them.
TWO_CLUSTERS := -p 1 -parallel 2

# The compiler and the linter run faster with a larger heap. Tests must not inherit this.
LARGE_HEAP := GOGC=400 GOMEMLIMIT=6GiB

# parley version and the published results name the commit, so a build records it whenever git can read the clone.
COMMIT := $(shell git rev-parse --verify --quiet HEAD 2>/dev/null)

# Disabling cgo saves a tenth of the first build and makes bin/parley run on any Linux. -trimpath lets
# all clones share compiled packages. All targets share these settings so that they
# share the build cache.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath $(if $(COMMIT),-buildvcs=false),$(shell $(GO) env GOFLAGS)) -trimpath
MAKEFLAGS += --no-print-directory

.DEFAULT_GOAL := help

##@ Build and run

COMMON_TARGETS := help-all serve build dev unit test test-changed test-all drills-short bench web lint format generate

# list-targets prints the targets whose names match a regular expression, and wraps their descriptions at 100 columns.
list-targets = @awk -F':.*\#\# ' -v names='^($(1))$$' ' \
	/^\#\#@/ { section = "\n" substr($$0, 5) "\n" } \
	NF > 1 && $$1 ~ names { \
		printf "%s", section; section = ""; line = sprintf("  %-24s", $$1); \
		for (i = 1; i <= split($$2, words, " "); i++) { \
			if (length(line " " words[i]) > 100) { print line; line = sprintf("%26s", "") } \
			line = line " " words[i] \
		} \
		print line \
	}' $(MAKEFILE_LIST)

.PHONY: help help-all
help:
	$(call list-targets,$(subst $() ,|,$(COMMON_TARGETS)))
help-all: ## List all targets
	$(call list-targets,[a-z0-9-]+)

.PHONY: serve
serve: build ## Build and start Parley on this machine, with its data in parley-data, and print the link to open (URL=http://127.0.0.1:8080)
	@exec bin/parley serve --data parley-data --url "$(URL)"

.PHONY: build
build: ## Build bin/parley (GO_LDFLAGS=: keep the symbols for a debugger)
	@GO=$(GO) bash tools/build.sh -ldflags '$(GO_LDFLAGS)' -o bin/parley ./cmd/parley

.PHONY: etcd
etcd:
	$(GO) build -ldflags '$(GO_LDFLAGS)' -o bin/etcd go.etcd.io/etcd/server/v3

.PHONY: dev
dev: build ## Start two regions, four cells, two edges and a control plane on this machine (DATA=dir)
	bin/parley dev --data $(DATA)

.PHONY: package
package: ## Build a .deb and a .tar.gz into bin/package (VERSION=1.2.3, GOARCH=arm64)
	bash deploy/package.sh

.PHONY: check-package
check-package: ## Install the package on a clean Debian and run every role (needs root and debootstrap)
	bash deploy/check-sysctl.sh
	bash deploy/check.sh

.PHONY: test-install
test-install: ## Clone the last commit, run parley serve from its binary and packages, and import the Go client by git URL
	$(TEST) -v -tags e2e -timeout 40m ./test/install

.PHONY: test-package
test-package: $(if $(RUN),,test-install) ## Grow, replace and upgrade three machines that run the package under systemd, while users post (needs root and terraform; RUN=pattern)
	bash deploy/debian-root.sh
	bash test/packaged/build.sh
	$(TEST) -v -tags e2e -timeout 45m $(if $(RUN),-run '$(RUN)') ./test/packaged

##@ Test (docs/contributing/testing.md)

# The simulation uses one core and the unit tests often wait, so they run together. The build comes first, because
# concurrent go commands would each compile the dependencies.
.PHONY: test
test: build ## Run the unit and conformance tests, the short simulation and the end-to-end tests (UNCACHED=1: ignore earlier results)
	$(MAKE) -o build -j1 test-short test-clusters test-e2e

.PHONY: test-short sim-short test-clusters
test-short:
	$(MAKE) -j2 unit-light sim-short SHORT=1 OMIT="$(TOOLING)"
sim-short:
	nice $(MAKE) sim SHORT=1
test-clusters:
	$(MAKE) unit-system SHORT=1 OMIT="$(TOOLING)"

.PHONY: test-system
test-system: ## Run the gate's tests on real clusters: packages with Raft or etcd, test-e2e, three drills and one browser file (UNCACHED=1: ignore earlier results)
	$(MAKE) -j1 test-clusters test-e2e drills-gate test-browser ONLY=chat.test

# The runner replaces the shell, so that it receives the signal that make forwards. go run would not pass it on.
.PHONY: ci test-gate test-changed test-all
ci test-gate test-changed test-all: export PARLEY_TEST_PYTHON = $(shell tools/engines/engines path http-ece)
ci test-gate test-changed test-all: export MAILPIT = $(shell tools/engines/engines path mailpit)
test-gate: bin/suites ## Run the checks that every change must pass, skipping those that have passed with the same inputs (UNCACHED=1: skip none)
	@exec bin/suites gate
test-changed: bin/suites ## Run the slower suites that a change affects, the most relevant first; resumable (BUDGET=30m; BASE=commit or none; DRY_RUN=1: only list them)
	@exec bin/suites changed
ci: bin/suites ## Run the gate, and then the suites without a current pass that fit in 25 minutes overall
	@exec bin/suites ci
test-all: bin/suites test-tools ## Run every suite at full length, except those that it has passed with the same inputs (UNCACHED=1: start again)
	@exec bin/suites all

.PHONY: bin/suites
bin/suites:
	@$(GO) build -o $@ ./test/internal/suites

# The runner reads the lists of packages with this.
print-%:
	@echo $($*)

.PHONY: compile
compile:
	$(LARGE_HEAP) $(MAKE) -j1 build drill-binaries
	$(call compile-tests,$(light) $(clustered) $(uncached))
compile: OMIT = $(TOOLING)

.PHONY: test-tools
test-tools: ## Install the outside programs that tests run against: mailpit, http_ece, Pebble, an OIDC provider, scim2-tester, Slack's SDKs, Alertmanager, nginx and Caddy
	for program in mailpit http-ece pebble oidc-provider scim-tester slack-clients alertmanager nginx caddy slapd samba; do tools/engines/engines path $$program || exit; done

# These packages test tools for benchmarks, drills and the manual. Each links the whole product, so almost every change would
# rerun them. make test omits them, and make test-changed runs each when its own files change.
TOOLING := $(addprefix parley/,app/roles/configdoc bench/command bench/floor/hub bench/report bench/workload \
	chaos/command chaos/drill chaos/internal/results test/monitoring)

.PHONY: test-tooling
test-tooling: ## Test the tools for benchmarks, drills and the manual, which make test omits (PKG=./bench/report)
	$(MAKE) unit SHORT=1 PKG="$(or $(PKG),$(TOOLING))"

# A package whose tests import a way to start programs is never cached, unless it is listed here
# because its tests start only their own binary.
STARTS_ITSELF  := parley/cell/directory parley/cell/driver/pebbledb parley/cmd/parley parley/regions parley/test/monitoring
STARTS_PROGRAM := "os/exec" "parley/internal/testkit/process" "parley/internal/testkit/testcluster"
STARTS_CLUSTER := "parley/app/devcluster" "parley/app/roles" "parley/controlplane/controltest" "go.etcd.io/etcd/server/v3/embed"
list-packages   = $(filter-out $(OMIT),$(sort $(shell $(GO) list -e $(tags) -f '$(1)' $(or $(PKG),./...))))
tests-importing = $(call list-packages,$(foreach list,TestImports XTestImports,{{range .$(list)}}{{if eq . $(1)}}{{$$.ImportPath}} {{end}}{{end}}))
uncached        = $(filter-out $(STARTS_ITSELF),$(call tests-importing,$(STARTS_PROGRAM)))
clustered       = $(filter-out $(uncached),$(call tests-importing,$(STARTS_CLUSTER)))
light           = $(filter-out $(uncached) $(clustered),$(call list-packages,{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}))
tags            = $(if $(TAGS),-tags $(TAGS))
compile-tests   = @$(LARGE_HEAP) $(GO) list -export -test $(1) >/dev/null
test-packages   = $(if $(2),$(1) $(tags) $(UNIT_FLAGS) $(if $(value RUN),-run '$(value RUN)') -timeout $(if $(SHORT),30m,2h) $(2),:)

# Most parallel tests of the light packages wait, so more run than there are cores.
LIGHT_LIMITS := -p 3 -parallel 8

# The control plane's own tests wait for elections with long timeouts, and leave the processors idle.
IDLE_CLUSTERS := parley/controlplane
IDLE_LIMITS   := -p 1 -parallel 6

.PHONY: unit unit-light unit-system unit-clustered unit-idle unit-uncached
unit: ## Run the unit, conformance and fuzz seed tests (PKG=./edge RUN=pattern TAGS=failpoints TEST_FLAGS=-v; SHORT=1: fewer random cases)
	@$(MAKE) -j1 unit-light unit-system
unit-system: unit-clustered unit-idle unit-uncached
unit-light:
	@$(call test-packages,$(CACHED_TEST) $(LIGHT_LIMITS),$(light))
unit-clustered:
	@$(call test-packages,$(CACHED_TEST) $(TWO_CLUSTERS),$(filter-out $(IDLE_CLUSTERS),$(clustered)))
unit-idle:
	@$(call test-packages,$(CACHED_TEST) $(IDLE_LIMITS),$(filter $(IDLE_CLUSTERS),$(clustered)))
unit-uncached:
	@$(call test-packages,$(TEST) $(TWO_CLUSTERS),$(uncached))

# SQLite is machine-translated C with its own allocator. Instrumenting it makes the directory
# tests several times slower and checks none of our code. Race reports need no debug information.
RACE := -race -gcflags=all=-dwarf=false $(foreach p,sqlite/lib libc/... memory,-gcflags='modernc.org/$(p)=-race=false -dwarf=false')

# The gate runs the race detector on the packages that carry a message.
RACE_CORE := $(addprefix parley/,edge cell/chat/channel cell/chat/channelnet cell/chat/gateway cell/store/msglog cell/copies/replica cell/store/router cell/copies/standby \
	internal/admission internal/transport/link)

# These packages take about as long under the race detector as all others together. Their tests mostly send one request at a
# time or process bulk data, so make test-changed runs each only when its own files change.
RACE_SLOW := $(addprefix parley/,cell/api cell/copies/backup cell/directory cell/driver/pebbledb cell/feature/retention chaos/check)

# Instrumented tests are CPU-bound, so they keep the default of -parallel.
.PHONY: test-race
test-race: ## Run the tests of unit with the race detector, which needs a C compiler (SHORT=1 also omits six slow packages; PKG=./edge)
	GORACE=atexit_sleep_ms=0 $(MAKE) unit CGO_ENABLED=1 UNIT_FLAGS="$(RACE)" LIGHT_LIMITS='-p 3' $(if $(SHORT),$(if $(PKG),,OMIT="$(RACE_SLOW)"))

# The runner compiles these tests in the background, beside suites that mostly wait.
.PHONY: compile-race compile-race-core test-race-core
compile-race compile-race-core: export CGO_ENABLED := 1
compile-race:
	$(call compile-tests,$(RACE) $(PKG))
compile-race-core:
	$(call compile-tests,$(RACE) $(RACE_CORE))
test-race-core: compile-race-core
	$(MAKE) test-race SHORT=1 PKG="$(RACE_CORE)"

.PHONY: sim
sim: ## Simulate hours of cell, Raft, move and failover faults, and check protocol mutants (SEEDS=20; SHORT=1)
	$(CACHED_TEST) -tags failpoints -timeout $(if $(SHORT),30m,$(if $(SEEDS),5h,1h)) ./test/sim $(if $(SEEDS),-seeds $(SEEDS))
	$(if $(SHORT),,$(CACHED_TEST) -tags failpoints -run Mutant ./controlplane/failover ./controlplane/state)

# Every main package in migration/model is a model.
MODELS ?= $(shell $(GO) list -f '{{if eq .Name "main"}}{{.ImportPath}}{{end}}' ./migration/model/...)

.PHONY: test-models
test-models: ## Check the models of moves, restores and failover; needs 4 GB of memory (MODELS=./migration/model/edge)
	for model in $(or $(MODELS),$(error cannot list the models in migration/model)); do echo "$$model"; $(GO) run "$$model" || exit; done

.PHONY: sim-moves
sim-moves: test-models ## Test the move protocol in depth: the models, random schedules (MOVES=1000000) and simulation (SEEDS=50); 20 minutes
	MOVES=$(or $(MOVES),1000000) $(GO) test -count=1 -timeout 5h -run TestPlan ./migration
	$(GO) test -tags failpoints -count=1 -timeout 5h -run TestMoves ./test/sim -seeds $(or $(SEEDS),50)

.PHONY: test-e2e
test-e2e: build ## Run the end-to-end tests: import, posts through both edges, terminal chat, restart, full disk
	$(TEST) -tags e2e $(TWO_CLUSTERS) -timeout 15m ./test/e2e

.PHONY: test-operations
test-operations: build etcd ## Follow the manual's procedures on real processes while users post, and run the network drills (SHORT=1: one drill; PARLEY_BIN=/usr/bin/parley; RUN=pattern)
	$(TEST) -tags e2e $(TWO_CLUSTERS) -timeout 45m $(if $(RUN),-run '$(RUN)') ./internal/testkit/testcluster ./test/operations

.PHONY: test-adoption
test-adoption: build ## Test parley serve, sign-in, export and the Slack API with outside programs (SHORT=1 skips the slow tests; PARLEY_BIN=/usr/bin/parley; RUN=pattern)
	$(TEST) -tags e2e $(TWO_CLUSTERS) -timeout 45m $(if $(RUN),-run '$(RUN)') ./test/adoption $(if $(SEEDS),-seeds $(SEEDS))

# Drills need a parley binary with failpoints, and an etcd binary.
.PHONY: drill-binaries
drill-binaries: etcd
	$(GO) build -ldflags '$(GO_LDFLAGS)' -tags failpoints -o bin/parley-drill ./cmd/parley

# The drills and benchmarks save their results in docs/data and rewrite their page after every step. They refuse uncommitted
# code, and resume if the commit and the hardware are the same. PUBLISH= only prints the results; DRILLS runs its drills again.
PUBLISH    ?= 1
RESULTS    ?= docs
drill-files = --rows "$(RESULTS)/data/drills.json" --table "$(RESULTS)/drills.md"
drill-table = $(if $(PUBLISH),$(drill-files) $(if $(DRILLS),,--resume))

.PHONY: drills
drills: drill-binaries test-tools ## Run every fault drill under load and update docs/drills.md; resumable (DRILLS="names" REPLAY=export.zip; PUBLISH=: print only)
	bin/parley-drill chaos run --mailpit "$$(tools/engines/engines path mailpit)" $(drill-table) $(if $(REPLAY),--replay $(REPLAY) --speed $(or $(SPEED),60)) $(DRILLS)

.PHONY: drills-random
drills-random: drill-binaries ## Inject random faults into three joined machines and update docs/drills.md (FOR=30m SEED=1)
	bin/parley-drill chaos run --random --machines --seed $(or $(SEED),1) --for $(or $(FOR),30m) $(drill-table)

.PHONY: drills-saturation
drills-saturation: drill-binaries ## Saturate three joined machines and update docs/drills.md (FOR=30m)
	bin/parley-drill chaos run machines-saturation --for $(or $(FOR),30m) $(drill-table)

.PHONY: drills-mixed-load
drills-mixed-load: drill-binaries ## Check that load and host stalls cause no evacuation, and update docs/drills.md (FOR=1h)
	bin/parley-drill chaos run machines-mixed-load --for $(or $(FOR),1h) $(drill-table)

# The runner records a result for each of these drills. A test in chaos/drill fails if a list is incomplete.
SHORT_DRILLS := gateway-crash gateway-drain server-crash server-handover server-pause server-pause-clock lost-publish lost-notice \
	removal deactivation cell-kill edge-kill edge-drain raft-leader-kill raft-disk-stall control-gone etcd-gone all-gone wan \
	one-way-cut reconnect-storm slow-readers noisy-workspace clock-steps move drain notify-files disk-full move-faults \
	primary-wipe primary-pause primary-partition primary-rollback standby-loss region-loss move-cell-loss edge-relay \
	failover-1000 overload backup-restore machines-grow machine-loss machines-replace machines-replace-local \
	machines-replace-remote machines-restart machines-saturation machines-mixed-load slow-disk-primary starved-cpu-standby \
	lossy-link-leader flapping-link-edge
ENGINE_DRILLS := server-crash cell-kill move notify-files redis-kill postgres-kill elasticsearch-kill primary-wipe backup-restore

.PHONY: drills-short
drills-short: drill-binaries ## Run nearly every drill with short waits, checking invariants but not latency budgets (DRILLS="names"; MAILPIT=program)
	bin/parley-drill chaos run --short $(if $(MAILPIT),--mailpit "$(MAILPIT)") $(DRILLS)

# One drill per kind of fault: process crash, hang, lost event, control plane outage, network
# partition, overload, clock step, full disk, live migration, failover and the loss of a machine, and one for notifications and files.
GATE_DRILLS  := cell-kill move machine-loss
SMOKE_DRILLS := $(GATE_DRILLS) server-pause lost-publish all-gone one-way-cut slow-readers clock-steps disk-full notify-files primary-wipe

.PHONY: drills-smoke
drills-smoke: DRILLS = $(SMOKE_DRILLS)
drills-smoke: drills-short ## Run one short drill per kind of fault

.PHONY: drills-gate
drills-gate: DRILLS = $(GATE_DRILLS)
drills-gate: drills-short

.PHONY: drills-upgrade
drills-upgrade: drill-binaries ## Upgrade a cluster from the previous release under load (OLD_BINARY=parley; default: built from git history)
	old="$(OLD_BINARY)"; [ -n "$$old" ] || old=$$(bash chaos/build-old.sh) || exit; \
		bin/parley-drill chaos run upgrade --old-binary "$$old" $(if $(SHORT),--short,$(drill-table))

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME (30s) each
	bash test/fuzz.sh $(or $(FUZZTIME),30s)

##@ Real engines (docs/contributing/engines.md)

.PHONY: engines
engines: ## Install the engines and start one of each for the conformance suites
	tools/engines/engines install
	tools/engines/engines up suite
	tools/engines/engines status suite

.PHONY: engines-down
engines-down: ## Stop the conformance engines, keeping their data and logs
	tools/engines/engines down suite
	tools/engines/engines down suite3

.PHONY: cells
cells: ## Install and start separate engines for two cells (NODES=3: three Cassandra and Kafka nodes)
	tools/engines/engines install cell-1
	tools/engines/engines up cell-1 $(if $(NODES),--nodes $(NODES))
	tools/engines/engines up cell-2 $(if $(NODES),--nodes $(NODES))
	tools/engines/engines status

.PHONY: cells-down
cells-down: ## Stop the cells' engines, keeping their data and logs
	tools/engines/engines down cell-1
	tools/engines/engines down cell-2

.PHONY: drills-engines
drills-engines: drill-binaries ## Run every drill, including engine faults, and update docs/drills.md (DRILLS="names" REPLAY=export.zip AWAY=10m)
	bash tools/engines/drills.sh $(if $(REPLAY),--replay $(REPLAY) --speed $(or $(SPEED),10),--speed $(or $(SPEED),0.4)) $(if $(AWAY),--outage $(AWAY)) \
		$(drill-table) $(DRILLS)

.PHONY: drills-engines-short
drills-engines-short: drill-binaries ## Run the short drills: kill a channel server, a cell and three engines, and move a workspace
	bash tools/engines/drills.sh --speed 0.4 --short $(DRILLS)

.PHONY: conformance-engines
conformance-engines: ## Run the drivers' conformance and outage tests, starting only the engines that they use (PKG=./cell/driver/kafka)
	PKG="$(PKG)" bash tools/engines/test.sh suite

.PHONY: conformance-opensearch
conformance-opensearch: ## Run the search driver's tests on OpenSearch 2 and 3
	for major in 2 3; do PARLEY_ENGINES_OPENSEARCH_MAJOR=$$major PKG=./cell/driver/elastic bash tools/engines/test.sh suite || exit; done

.PHONY: test-engines-addresses
test-engines-addresses: build etcd ## Move each engine to another address under its DNS name while users post (needs root)
	$(TEST) -tags e2e,engines -timeout 30m -run TestEngines_ChangeTheirAddresses ./test/operations

.PHONY: test-engines-three-nodes
test-engines-three-nodes: ## Run the failure tests on three Cassandra and three Kafka nodes
	bash tools/engines/test.sh suite3

.PHONY: test-engines-secure
test-engines-secure: etcd ## Run the credential rotation tests on engines with authentication
	bash tools/engines/test.sh secure

.PHONY: test-guide-engines
test-guide-engines: build ## Follow the pages that start a cell on engines; stop the cells' engines first
	$(TEST) -tags e2e,engines -timeout 30m -run 'TestGuide_.*Engines' ./test/operations

# test-with-engines runs tests while the freshly wiped engines of cell-1 are up.
test-with-engines = tools/engines/engines install cell-1 && tools/engines/engines wipe cell-1 || exit; \
	trap 'tools/engines/engines down cell-1' EXIT; trap 'exit 130' INT TERM; \
	tools/engines/engines up cell-1 cassandra,kafka,redis,postgres,elasticsearch && $(TEST) -v -tags e2e,engines -timeout 45m $(1)

.PHONY: test-growth
test-growth: build terraform-provider ## Grow one machine to two regions and a cell on engines with Terraform, while users post (needs root)
	$(call test-with-engines,-run TestGrowth ./test/terraform)

.PHONY: test-package-engines
test-package-engines: terraform-provider ## Upgrade the previous release's packages, with an edge and a cell on engines from Terraform, and restore its backups (needs root)
	bash deploy/debian-root.sh
	bash test/packaged/build.sh
	bash test/terraform/build-previous.sh
	$(call test-with-engines,-run TestUpgradeWithEngines ./test/packaged)

.PHONY: test-engines
test-engines: conformance-engines test-engines-three-nodes test-engines-secure drills-engines-short ## Run the conformance, failure and credential tests and the short drills on engines

##@ Terraform, Kubernetes and monitoring

# The provider is a separate Go module. terraform.rc tells Terraform to load it from bin.
.PHONY: terraform-provider
terraform-provider: ## Build bin/terraform-provider-parley and the CLI config bin/terraform.rc
	$(GO) build -C terraform -o ../bin/terraform-provider-parley .
	printf 'provider_installation {\n  dev_overrides { "parley.internal/parley/parley" = "%s" }\n  direct { exclude = ["parley.internal/*/*"] }\n}\n' "$(CURDIR)/bin" > bin/terraform.rc

.PHONY: terraform
terraform: ## Test the provider and modules with the Terraform CLI on a local cluster
	@command -v terraform >/dev/null || { echo "terraform is not on the PATH: install 1.11 or later" >&2; exit 1; }
	$(MAKE) build etcd terraform-provider
	bash test/terraform/build-previous.sh
	cd terraform && $(TEST) ./...
	$(TEST) -tags e2e -timeout 25m ./test/terraform

.PHONY: kubernetes
kubernetes: terraform-provider ## Test the Helm chart and the Kubernetes modules on a real API server (needs root and terraform; RUN=pattern)
	$(TEST) -tags e2e -timeout 40m $(if $(RUN),-run '$(RUN)') ./test/kubernetes

.PHONY: terraform-docs
terraform-docs: terraform-provider ## Generate terraform/docs from the provider's schema and examples
	$(GO) build -C tools/terraform-docs -o ../../bin/tools/ github.com/hashicorp/terraform-plugin-docs/cmd/tfplugindocs
	TF_CLI_CONFIG_FILE="$(CURDIR)/bin/terraform.rc" terraform -chdir=terraform/examples/provider providers schema -json | \
		sed 's#"parley.internal/parley/parley"#"parley"#' > bin/terraform-schema.json
	bin/tools/tfplugindocs generate --provider-dir terraform --provider-name parley --providers-schema bin/terraform-schema.json

.PHONY: monitoring
monitoring: ## Test the alert rules, then scrape a local cluster with Prometheus (needs jq and prometheus)
	promtool check config deploy/monitoring/prometheus.yml
	promtool test rules deploy/monitoring/rules_test.yml deploy/monitoring/pauses_test.yml
	$(TEST) -tags e2e -timeout 10m ./test/monitoring

##@ Benchmarks

# Results are saved as those of the drills are. QUICK and ONLY print their results and save nothing. TEXTS_CREDIT is a line
# for the page that names the source and license of TEXTS. ROUNDS is the number of searches for each highest rate.
# BEFORE is a commit with which the unpublished workloads compare this one. The working day keeps its data in BENCH_DIR/workday-*.
BENCH_DIR ?= /var/tmp
bench_files = --rows "$(RESULTS)/data/$(1).json" --write "$(RESULTS)/$(1).md"
bench_flags = --parley bin/parley --dir "$(BENCH_DIR)" $(if $(ONLY),--only "$(ONLY)") \
	$(if $(QUICK),--quick,$(if $(ONLY),,$(if $(PUBLISH),--publish --resume $(call bench_files,$(1)))))

.PHONY: bench
bench: build etcd ## Generate docs/benchmarks.md; about an hour, resumable (TEXTS=export.zip TEXTS_CREDIT=text ROUNDS=3 BEFORE=commit BENCH_DIR=dir; QUICK=1, ONLY=idle,overload or ONLY=all: print only)
	$(GO) build -o bin/parley-bench ./bench/run
	before=$(if $(BEFORE),$$(GO=$(GO) bash bench/build.sh $(BEFORE))) && \
	bin/parley-bench bench report --compare-with "$$before" --texts "$(TEXTS)" --texts-credit "$$TEXTS_CREDIT" \
		$(if $(ROUNDS),--rounds "$(ROUNDS)",$(if $(QUICK),--rounds 1)) --duration 4s --profile 4s $(call bench_flags,benchmarks)
	$(MAKE) figures

# capacity-run saves the results of `parley bench $(2)` as $(1), unless the run fails.
capacity-run = bin/parley bench $(2) --baseline=false --dir "$(BENCH_DIR)" -o json >bin/capacity.json && mv bin/capacity.json docs/data/capacity/$(1).json

.PHONY: bench-capacity
bench-capacity: build ## Measure the inputs of the capacity plan; about 40 minutes (BENCH_DIR=dir)
	$(call capacity-run,one-machine,workday --duration 30s)
	$(call capacity-run,three-machines,workday --machines 3)
	$(call capacity-run,reboot,workday --machines 3 --event reboot --duration 10s)
	$(call capacity-run,idle-5000,idle --sockets 5000 --tls --runs 1)
	$(call capacity-run,idle-15000,idle --sockets 15000 --tls --runs 1)
	echo "$$(sed -n 's/^model name\s*: //p' /proc/cpuinfo | head -1), $$(nproc) cores" >docs/data/capacity/cpu.txt
	$(MAKE) figures

.PHONY: figures
figures: ## Write the figures of the README, the capacity plan and the availability budget from docs/data
	$(GO) run ./cmd/internal/figures

# Engine benchmarks need parley, the benchmark runner, etcd and the installed engines.
.PHONY: engine-binaries
engine-binaries: build etcd
	$(GO) build -o bin/parley-bench ./bench/run
	tools/engines/engines install cell-1

.PHONY: bench-engines
bench-engines: engine-binaries ## Generate docs/benchmarks-engines.md on real engines; about 35 minutes, resumable (BEFORE=commit BENCH_DIR=dir; QUICK=1, ONLY=replicas,lag or ONLY=all: print only)
	before=$(if $(BEFORE),$$(GO=$(GO) bash bench/build.sh $(BEFORE))) && \
	bin/parley-bench bench engines --runs 3 --compare-with "$$before" $(call bench_flags,benchmarks-engines)

.PHONY: result-pages
result-pages: build figures ## Generate the benchmark and drill pages from the files in docs/data, without measuring
	$(if $(wildcard $(RESULTS)/data/benchmarks.json),bin/parley bench report --render $(call bench_files,benchmarks))
	$(if $(wildcard $(RESULTS)/data/benchmarks-engines.json),bin/parley bench engines --render $(call bench_files,benchmarks-engines))
	$(if $(wildcard $(RESULTS)/data/drills.json),bin/parley chaos run --render $(drill-files))

.PHONY: bench-compare
bench-compare: etcd ## Compare two commits with benchstat (BASE=HEAD~1 HEAD=HEAD ROUNDS=5 ONLY=fan-out,idle)
	bash bench/compare.sh "$(or $(BASE),HEAD~1)" "$(or $(HEAD),HEAD)" "$(or $(ROUNDS),5)" "$(ONLY)"

##@ Web clients

# The stamp triggers a reinstall when package-lock.json changes.
web/node_modules/.stamp: web/package-lock.json
	cd web && npm ci
	touch $@

.PHONY: web
web: web/node_modules/.stamp ## Rebuild the committed web/dist from web/src and print bundle sizes (needs Node 26 or later)
	cd web && npm run --silent build

.PHONY: lint-web
lint-web: web/node_modules/.stamp ## Check the types, style and import cycles of web/
	cd web && npm run --silent check

.PHONY: check-web
check-web: web/node_modules/.stamp ## Fail if web/dist is out of date, and report bundle growth (BASE=HEAD^)
	BASE="$(BASE)" bash web/build/current.sh

# Browser tests use the web clients' npm packages and Debian's Chromium.
.PHONY: browser
browser: web/node_modules/.stamp
	bash test/web/chromium.sh
	ln -sfn ../../web/node_modules test/web/node_modules

.PHONY: screenshots
screenshots: browser ## Capture every screen into bin/screens, in both themes and three widths (SCREEN=thread,search)
	cd test/web && SHOTS="$(CURDIR)/bin/screens" SCREEN="$(SCREEN)" node_modules/.bin/vitest run screens.test

.PHONY: manual-images
manual-images: build ## Retake every screenshot of the README and the manual
	$(MAKE) screenshots SCREEN=thread,channel,console-overview
	bash test/web/manual-images.sh

.PHONY: test-web
test-web: ## Run the web unit tests, then the browser tests (ONLY=chat; SHORT=1 skips the slow files)
	$(MAKE) -j1 test-web-unit test-browser

.PHONY: test-web-unit
test-web-unit: web/node_modules/.stamp
	cd web && npm run --silent test

BROWSER_FILES      = $(patsubst test/web/%,%,$(shell find test/web -name node_modules -prune -o -name '*.test.ts' -print | sort))
SLOW_BROWSER_FILES := balancer.test.ts company.test.ts console-health.test.ts machine-urls.test.ts screens.test.ts screens.scroll.test.ts

.PHONY: test-browser
test-browser: build browser ## Run the browser tests on a local cluster (ONLY=chat; SHORT=1 skips the slow files, and SLOW=1 the others)
	cd test/web && SLOW_FILES="$(SLOW_BROWSER_FILES)" node_modules/.bin/vitest run $(ONLY)

.PHONY: measure-web
measure-web: build browser ## Measure the chat's load time and latency (ONLY=limits, emoji or workspace; BASELINE=/path/to/parley)
	cd test/web && MEASURE=1 node_modules/.bin/vitest run $(ONLY)

##@ Code maintenance

# The linter must be built with the Go version that go.mod requires.
LINT_VERSION := 2.16.0
LINT_DIR     := bin/tools/golangci-lint-$(LINT_VERSION)
LINT         := $(LARGE_HEAP) "$(CURDIR)/$(LINT_DIR)/bin/golangci-lint"

$(LINT_DIR)/bin/golangci-lint:
	$(LARGE_HEAP) GOBIN="$(CURDIR)/$(@D)" $(GO) install -ldflags '$(GO_LDFLAGS)' github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(LINT_VERSION)

.PHONY: lint lint-main lint-untagged lint-modules
lint: ## Lint the Go code
	$(MAKE) -j1 lint-main lint-untagged lint-modules
lint-main: $(LINT_DIR)/bin/golangci-lint
	$(LINT) run --build-tags failpoints,e2e,engines ./...
# These packages have files that the failpoints tag excludes.
lint-untagged: $(LINT_DIR)/bin/golangci-lint
	$(LINT) run ./internal/failpoint ./app/roles ./cell/store/msglog
lint-modules: $(LINT_DIR)/bin/golangci-lint
	cd terraform && $(LINT) run ./...
	cd examples/dicebot && $(LINT) run ./...

# TEST_FLAGS follows the package, because only its test knows the flag -update.
.PHONY: check-api
check-api: ## Check that the Go API is compatible with the last release (TEST_FLAGS=-update: generate the baseline)
	$(GO) test -vet=off -count=1 -tags e2e -timeout 80m ./test/compat $(TEST_FLAGS)

.PHONY: linters
linters:
	$(MAKE) -j1 lint check-api lint-web check-web

.PHONY: format
format: $(LINT_DIR)/bin/golangci-lint ## Format the Go code
	$(LINT) fmt ./...
	cd terraform && $(LINT) fmt ./...

.PHONY: generate
generate: ## Generate the control API's code from proto/, and the Go client's type aliases
	$(GO) build -modfile=$(BUF_MOD) -o bin/tools/ github.com/bufbuild/buf/cmd/buf google.golang.org/protobuf/cmd/protoc-gen-go connectrpc.com/connect/cmd/protoc-gen-connect-go
	PATH="$(CURDIR)/bin/tools:$$PATH" bin/tools/buf generate
	$(GO) run ./proto/typescript > web/src/console/api/types.ts
	$(GO) run ./client/aliases > bin/types.go && mv bin/types.go client/types.go

.PHONY: config-docs
config-docs: ## Generate docs/operations/configuration.md from the config structs
	$(GO) run ./app/roles/configdoc > docs/operations/configuration.md

.PHONY: slack-docs
slack-docs: ## Generate the table of methods in docs/api/slack.md from slack/api/method_table.go
	$(GO) test ./slack/api -run '^TestMethodTable_IsDocumented$$' -update

.PHONY: clean
clean: ## Remove bin/, keeping the data directory
	rm -rf bin
