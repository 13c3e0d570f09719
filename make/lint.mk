# Formatting, the linter and generated documentation.

LINT = $(BIN)/golangci-lint run --config $(CURDIR)/.golangci.yml --allow-parallel-runners

# The linter sees one module at a time. A new module is linted unless it is excluded here: tools and tools/promtool have
# no code, and viewtest has its own command below.
VIEWTEST     := test/bench/internal/viewtest
LINT_MODULES  = $(filter-out tools tools/promtool $(VIEWTEST),$(patsubst %/go.mod,%,$(shell git ls-files '*/go.mod')))

.PHONY: lint
lint: build $(TOFU) $(BIN)/golangci-lint $(BIN)/tfplugindocs ## gofmt, vet, golangci-lint, generated docs and the supported Go API (ALL=1: also the separate modules)
	@files=$$(gofmt -s -l $$(git ls-files '*.go')); test -z "$$files" || { echo "Format these files with gofmt -s -w:" $$files >&2; exit 1; }
	@scripts/docs.sh --check "$(TERRAFORM)" $(BIN)/tfplugindocs
	@scripts/apidiff.sh
	$(LINT) ./...
ifneq ($(ALL),)
	@for module in $(LINT_MODULES); do echo "$$module"; (cd $$module && $(LINT) ./...); done
	cd test/bench && $(LINT) --build-tags peers ./...
	@# viewtest has no requirements of its own, so it loads only in a workspace with the benchmarks.
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; $(GO) -C "$$work" work init $(CURDIR)/test/bench $(CURDIR)/$(VIEWTEST); \
	  echo $(VIEWTEST); cd $(VIEWTEST) && GOWORK="$$work/go.work" $(LINT) ./...
endif

$(BIN)/golangci-lint: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

$(BIN)/tfplugindocs: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/hashicorp/terraform-plugin-docs/cmd/tfplugindocs

.PHONY: generate
RUN_TESTS = $(GO) test -vet=off -count=1 -run
# Each step may read what an earlier one wrote. The provider needs the fields of new options, so it is built after them.
generate: $(TOFU) $(BIN)/tfplugindocs ## write what follows from the code: the reference pages, the modules' arguments and variables, the alerts, and the golden files of options and routes
	@$(RUN_TESTS) '^TestGeneratedOptionValues$$' ./internal/resources/cluster/model -update
	@$(RUN_TESTS) '^TestRefused$$' ./internal/cluster/config/file -rewrite
	@$(RUN_TESTS) '^TestRouteDecisions$$' ./engine/internal/endpoint/routes -update
	@$(RUN_TESTS) '^TestRouteLatencyKinds$$' ./engine/internal/server/httpmetrics -update
	@$(RUN_TESTS) '^TestRouteResponses$$' ./test/cluster -update
	@$(RUN_TESTS) '^TestGenerated$$' ./examples/modules -update
	@$(RUN_TESTS) '^TestGenerated$$' ./examples/monitoring -update
	@$(MAKE) --no-print-directory build
	@scripts/docs.sh "$(TERRAFORM)" $(BIN)/tfplugindocs
	@$(RUN_TESTS) '^TestGenerated$$' ./docs/reference -update

FIND_MDBOOK := $(TOOL) mdbook 0.5.2

.PHONY: docs
docs: ## the manual as a site with search, in bin/site; needs mdBook 0.5 or micromamba
	@mdbook=$$($(FIND_MDBOOK)); work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	  cp docs/site/* "$$work"; $(GO) run ./internal/manual site "$$work/src"; "$$mdbook" build --dest-dir $(BIN)/site "$$work"
	@echo "Open $(BIN)/site/index.html in a browser."
