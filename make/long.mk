# The long suites, which the nightly and release tiers add: contributing/testing.md.
#
# suite.NAME is the command of a suite, and deps.NAME lists the sets of scripts/deps.sh that it needs besides disks.

# Suites start in this order, so the longest come first.
NIGHTLY_SUITES := searches acceptance gce cluster sim consul security docs gce-faults race fault edits fuzz refactor undo \
  operations startup baddisk outage soak monitoring upgrade image run-gce modules
RELEASE_SUITES := mutations vm gce-vm packages terraform-modules vault wine discovery lint
# This suite of the release tier runs alone, because migrate refuses a switch if a busy machine makes the pause outlast a session.
ALONE_SUITE := move

RELEASE_TIER := $(filter release,$(TIER))
SUITES       := $(or $(SUITE),$(if $(RELEASE_TIER),$(ALONE_SUITE) $(RELEASE_SUITES)) $(NIGHTLY_SUITES))

# At night, each sweep draws a sample. Its seed is fixed here, so that it survives midnight.
HOLDFAST_SAMPLE := $(or $(HOLDFAST_SAMPLE),$(shell date -u +%Y%m%d))
SWEEP           := HOLDFAST_SWEEP=$(if $(RELEASE_TIER),all,sample) HOLDFAST_SAMPLE=$(HOLDFAST_SAMPLE)
# $(call extent,NIGHT,RELEASE) selects the size of a suite that has no list of cases to draw from.
extent = $(if $(RELEASE_TIER),$(2),$(1))

# $(call long,PACKAGES AND FLAGS) runs tests with all tags. Logs and profiles are kept in bin/_artifacts.
KEEP := -count=1 -artifacts -outputdir $(BIN)
long  = $(call go_test,$(ALL_TAGS),$(KEEP) $(1))

# These commands print the path of a program: the one on PATH, or the pinned version, which they install if necessary.
FIND_CONSUL          := $(TOOL) consul 1.7.3
FIND_CONSUL_PROVIDER := $(TOOL) terraform-provider-consul 2.23.0
FIND_GOOGLE_PROVIDER := $(TOOL) terraform-provider-google 7.33.0
FIND_NOMAD           := $(TOOL) nomad 1.11.3
FIND_PACKER          := $(TOOL) packer 1.15.1
FIND_PROMETHEUS      := $(TOOL) prometheus 2.34.0
FIND_VAULT           := $(TOOL) vault 1.21.4
# This one ignores PATH, because gcloud 528 crashes on the emulator's relay, which has no TLS.
FIND_GCLOUD          := $(TOOL) -pinned gcloud 588.0.0 google-cloud-sdk
# $(call on_path,FIND_X ...) is a shell command that appends the directories of these programs to PATH.
on_path = $(foreach find,$(1),program=$$($($(find))); PATH="$$PATH:$${program%/*}";)

# The binary of the previous release, if this clone has its commit.
PREVIOUS_COMMIT := $(firstword $(shell tail -n 1 test/released/releases.txt))
PREVIOUS        := $(shell git cat-file -e $(PREVIOUS_COMMIT) 2>/dev/null && echo $(BIN)/released/$(PREVIOUS_COMMIT))
NEED_PREVIOUS   := gce docs operations baddisk fault

# The holdfast binary of a commit.
$(BIN)/released/%:
	@dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && git archive $* | tar -x -C "$$dir" && $(GO) -C "$$dir" build -o $@ ./cmd/holdfast

# ---- in one process ----------------------------------------------------------

# Without the soft limit, the searches of the failover log take 15 GiB.
suite.searches = $(LAZY_GC) GOMEMLIMIT=6GiB $(call go_test,long,$(SEARCHES))
suite.cluster  = $(LAZY_GC) $(call go_test,long,./test/cluster -stall 1h)
suite.sim      = $(call long,-timeout 6h ./test/sim)
suite.soak     = $(call long,-timeout 1h ./test/soak -scale $(call extent,0.05,1))
# The appended digit keeps the seeds of consecutive days apart.
suite.edits    = $(call long,-timeout 90m ./test/internal/edits/model $(call extent,-seed $(HOLDFAST_SAMPLE)0 -seeds 5,-seeds 50))
suite.fuzz     = scripts/fuzz.sh $(or $(ARGS),10s)
suite.modules  = (cd test/bench && $(call go_test,,-short ./...)); \
  for module in engine/internal/backup/destination/buckets tools/image; do (cd $$module && $(call go_test,,./...)); done

# The sample selects packages here, and must not start the sweeps inside them.
deps.race  = race
suite.race = packages=$$($(call tested,root,$(or $(PACKAGES),./...),$(RACE_CORE)) | scripts/sample.sh); \
  HOLDFAST_SWEEP= CGO_ENABLED=1 $(call go_test,root,$(ISOLATED) -race -short -timeout 90m $$packages)

# ---- with real processes -----------------------------------------------------

suite.startup   = $(call long,-parallel 6 ./test/startup)
suite.outage    = $(call long,./test/outage)
suite.baddisk   = $(call long,-timeout 90m -run Sample ./test/fault)
suite.fault     = $(call long,-timeout 0 -run 'TestForLong|TestProcesses' ./test/sim ./test/fault -time $(call extent,4m,10m))
suite.upgrade   = $(call long,./test/released)
suite.discovery = cd test/bench && $(call go_test,,-count=1 -p 1 ./discovery ./peaks)

deps.acceptance  = tests
suite.acceptance = $(call long,$(ISOLATED) -timeout 3h -run '^TestAcc[A-Z]' -skip '^TestAccRefactor$$' ./internal/provider)

suite.refactor = terraform=$$($(FIND_TERRAFORM)); tofu=$$($(FIND_OPENTOFU)); for program in "$$terraform" "$$tofu"; do \
  TF_ACC_TERRAFORM_PATH=$$program $(call long,-timeout 1h -run '^Test(AccRefactor|MisspelledKeys)$$' ./internal/provider \
  $(call extent,-refactor.seed $(HOLDFAST_SAMPLE) -refactor.seeds 2,-refactor.seeds 12)); done

# ---- with other programs -----------------------------------------------------

deps.consul  = resolvers docs
suite.consul = $(call on_path,FIND_CONSUL FIND_CONSUL_PROVIDER FIND_NOMAD) $(call long,-parallel $(CPUS) ./test/consul)

suite.security   = $(call on_path,FIND_CONSUL) $(call long,./test/security -side-by-side $(JOBS))
# A sequence mostly waits for timers. Its processes need a fifth of a CPU, and elect no leader if they get much less.
suite.operations = $(call on_path,FIND_CONSUL) $(call long,-timeout 2h ./test/operations -side-by-side $(JOBS))

deps.docs  = docs
suite.docs = $(GO) build -o $(BIN)/age-keygen filippo.io/age/cmd/age-keygen; $(call on_path,FIND_CONSUL FIND_PROMETHEUS) $(call long,./test/docs)

deps.undo  = patroni
suite.undo = $(call on_path,FIND_VAULT) $(call long,./test/undo)

deps.move  = patroni redirect
suite.move = $(call on_path,FIND_NOMAD FIND_VAULT) $(call long,-parallel $(CPUS) ./test/move)

suite.vault = cd test/clients && $(call long,-run TestVault .)

# promtool is built without service discovery, which is most of it.
suite.monitoring = $(GO) -C tools/promtool build -tags remove_all_sd -ldflags '-s -w' -o $(BIN)/tools/promtool/ github.com/prometheus/prometheus/cmd/promtool; \
  PATH=$(BIN)/tools/promtool:$$PATH; $(call long,./examples/monitoring/...); $(call long,-run 'TestGameDayAlerts|TestAlertsWithoutACluster' ./test/cluster)

suite.terraform-modules = scripts/module.sh "$(TERRAFORM)" $(BIN) $(CLOUDS)$(if $(filter gce,$(or $(CLOUDS),gce)),; \
  provider=$$($(FIND_GOOGLE_PROVIDER)); HOLDFAST_GOOGLE_PROVIDER=$$provider $(call long,./test/modules))

# ---- with machines -----------------------------------------------------------

GCE_FAULTS := TestKilledRecovery|TestEdits

deps.gce  = containers balancer browser
suite.gce = $(call on_path,FIND_PACKER) gcloud=$${HOLDFAST_TEST_GCLOUD:-$$($(FIND_GCLOUD))}; HOLDFAST_TEST_GCLOUD=$$gcloud \
  $(if $(ARGS),$(call long,./test/gce),scripts/separately.sh $(CPUS) 50m ./test/gce '$(GCE_FAULTS)' $(REPORT))

deps.gce-faults  = containers
suite.gce-faults = $(call long,-timeout 90m -run '$(GCE_FAULTS)' ./test/gce)

deps.gce-vm  = containers vm
suite.gce-vm = $(call long,-run TestGuests ./test/gce -guests)

deps.vm  = vm
suite.vm = $(call long,-parallel $(CPUS) -timeout 2h ./test/vm)

suite.run-gce = if [ "$$(id -u)" != 0 ]; then echo "make run-gce is not tested, because it needs root." >&2; exit; fi; \
  trap '$(SUBMAKE) stop-gce' EXIT; $(SUBMAKE) -j1 run-gce plan-gce

WINDOWS   := $(BIN)/windows
deps.wine  = containers
suite.wine = GOOS=windows GOARCH=amd64 $(GO) build -ldflags '$(LDFLAGS)' -o $(WINDOWS)/ ./cmd/holdfast; \
  GOOS=windows GOARCH=amd64 $(GO) test -vet=off -c -o $(WINDOWS)/ ./internal/shared/filelock ./internal/shared/subprocess; \
  HOLDFAST_WINDOWS_PROGRAMS=$(WINDOWS) $(call long,./test/wine)

# ---- with the files of a release ---------------------------------------------

HOST_ARCH   = $(shell $(GO) env GOHOSTARCH)
deps.image  = podman
suite.image = $(SUBMAKE) image ARCHS=$(HOST_ARCH) CONSUL_IMAGE=1; \
  HOLDFAST_IMAGE_ARCHIVE=$(BIN)/image/holdfast_$(VERSION)_linux_$(HOST_ARCH)_image.tar $(call long,./test/image)

# A multi-architecture image needs at least two platforms. PACKAGED=1 tests the files that are already in bin/release.
deps.packages  = tests containers podman registry
suite.packages = actionlint=$$($(FIND_ACTIONLINT)); "$$actionlint" .github/workflows/*.yml; goreleaser=$$($(FIND_GORELEASER)); "$$goreleaser" check; \
  $(SUBMAKE) $(BIN)/push-image $(if $(PACKAGED),,package) CONSUL_IMAGE=1 $(if $(ALL),,PLATFORMS='linux_amd64 linux_arm64'); \
  $(call on_path,FIND_TERRAFORM FIND_OPENTOFU) HOLDFAST_RELEASE=$(BIN)/release $(call long,$(ISOLATED) ./test/packages)

# ---- others ------------------------------------------------------------------

suite.mutations = $(SUBMAKE) mutations
suite.lint      = $(SUBMAKE) lint ALL=1

# No tier has these two, because they need the internet.
suite.vulnerabilities = $(GO) run $(GOVULNCHECK) . ./cmd/holdfast
need = $(if $($(1)),,$(error Set $(1) to $(2); see contributing/testing.md))
suite.gce-project = $(call need,HOLDFAST_ACC_GCE_PROJECT,the ID of a project for tests) \
  $(call need,HOLDFAST_ACC_GCE_SSH_RANGE,this machine's public address with /32) $(call long,-timeout 3h ./test/gce)

# ---- running them ------------------------------------------------------------

# make -n runs a line that names $(MAKE) directly, so the recipes use this variable.
SUBMAKE = $(MAKE) --no-print-directory -o build

# in_parallel runs the suites that its input lists, $(1) at a time, and continues after a failure.
LOGS := $(BIN)/long
in_parallel = xargs -P $(1) -n 1 bash -o pipefail -c 'echo "=== $$0"; result=passed; \
  $(UNSHARE) $(SUBMAKE) test-long SUITE=$$0 </dev/null 2>&1 | tee $(LOGS)/$$0.log || result=FAILED; \
  echo "$$result: $$0, in $$SECONDS s" | tee -a $(LOGS)/results'

.PHONY: test-long
ifneq ($(LIST),)
test-long:
	@printf '%s\n' $(SUITES)
else
test-long: ## run the long suites of the night, or of TIER=release (SUITE="sim consul" selects; LIST=1 lists them; ARGS="-run Name")
test-long: build $(TOFU) $(if $(filter $(NEED_PREVIOUS),$(SUITES)),$(PREVIOUS))
	@$(foreach name,$(SUITES),$(if $(value suite.$(name)),,$(error $(name) is not a suite: see make test-long LIST=1 TIER=release)))
	@scripts/deps.sh disks $(sort $(foreach name,$(SUITES),$(deps.$(name))))
ifeq ($(words $(SUITES)),1)
	@export $(SWEEP) HOLDFAST_RELEASED_BINARY=$(PREVIOUS); $(suite.$(SUITES))
else
	@rm -rf $(LOGS); mkdir -p $(LOGS)
	@export $(SWEEP); $(if $(filter $(ALONE_SUITE),$(SUITES)),echo $(ALONE_SUITE) | $(call in_parallel,1);) \
	  printf '%s\n' $(filter-out $(ALONE_SUITE),$(SUITES)) | $(call in_parallel,3)
	@echo; sort -r $(LOGS)/results; echo "The logs are in $(LOGS). To repeat the sample, add HOLDFAST_SAMPLE=$(HOLDFAST_SAMPLE)."
	@! grep -q ^FAILED $(LOGS)/results
endif
endif
