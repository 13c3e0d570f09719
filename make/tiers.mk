# TIER selects what make test runs. Each tier includes the ones before it.
#
#   short    before every commit; needs no root
#   full     before a merge; needs root to run everything
#   nightly  every night and before a release; takes hours
TIER ?= $(if $(filter test-all,$(MAKECMDGOALS)),full,short)
$(if $(filter short full nightly,$(TIER)),,$(error TIER=$(TIER) is not a tier: use short, full or nightly))
FULL := $(filter-out short,$(TIER))

# The suites that each tier adds. The full tier runs its suites in their short form.
FULL_SUITES    := testgce testclients testsweeps-short platforms
# .github/workflows/nightly.yml runs each of these as a job.
NIGHTLY_SUITES := testsweeps race race-long testacc-main testacc-long testgce testconsul testdocs testmodule testpackage testupgrade \
  testkilled-local testkilled-gce testvault testdiscovery soak monitoring lint-modules lint-peers fuzz fault \
  testbaddisk testbaddisk-processes teststartup testedits testedits-terraform testvm-short testimage testwine

# The short tier leaves out the cluster scenarios and the tools in test/, and the packages whose tests need the emulator,
# an SSH server or many host agents.
TEST_TOOLS := $(addsuffix ...,$(filter-out $(patsubst %,./test/%/,bench clients docs figures),$(wildcard ./test/*/)))
FULL_ONLY  := $(TEST_TOOLS) $(GCE) ./internal/cluster/platform/sshhost ./internal/cluster/platform/local ./hostagent/agent

# The short tier runs the short form of the unit tests. The full tier runs their long form, except in packages that one
# of its suites covers. make lint tests docs/reference. The short tier starts no machine or container that could keep a
# mount in use, so its packages share one namespace, and Go can skip those that a change does not affect.
UNIT_ARGS = $(if $(FULL),ELSEWHERE='./docs/reference ./test/gce $(SWEEPS)',SHORT=1 ISOLATED= ELSEWHERE='./docs/reference $(FULL_ONLY)')
SUBMAKE   = --no-print-directory -o build -o deps -o terraform

.PHONY: test test-all nightly nightly-suites
test: ### run the tests (TIER=short, full or nightly; short needs no root)
	@$(MAKE) --no-print-directory -j2 $(if $(FULL),deps-all,deps) build terraform $(BIN)/testreport
	@: > $(SKIPPED)
	@$(if $(FULL),,$(UNSHARE)) $(MAKE) $(SUBMAKE) -j2 lint unit $(UNIT_ARGS)
	@$(MAKE) $(SUBMAKE) -j2 $(if $(FULL),unit-modules compat) testacc-short
ifneq ($(FULL),)
	@$(MAKE) $(SUBMAKE) -o deps-tests -o deps-containers -j2 $(FULL_SUITES) SHORT=1
endif
ifeq ($(TIER),nightly)
	@$(MAKE) --no-print-directory nightly
endif
	@$(MAKE) $(SUBMAKE) skipped
	@echo "make test passed: the $(TIER) tier."$(if $(FULL),," TIER=full adds the slower tests and the end-to-end tests.")

test-all: test ## the same as make test TIER=full
	@:

nightly: ## only the suites that the nightly tier adds; continues after a failure, and skips what has passed on this commit (SUITES="fault fuzz")
	@MAKE="$(MAKE)" scripts/nightly.sh $(BIN)/nightly $(or $(SUITES),$(NIGHTLY_SUITES))

nightly-suites: ## list the suites of make nightly
	@printf '%s\n' $(NIGHTLY_SUITES)
