# Formatting, the linter and generated documentation.

.PHONY: fmt
fmt: ## gofmt
	gofmt -s -w $$(git ls-files '*.go')

LINT = nice $(BIN)/golangci-lint run --config $(CURDIR)/.golangci.yml --allow-parallel-runners

.PHONY: lint lint-modules lint-peers
lint: $(BIN)/golangci-lint docs-check ## gofmt, vet, golangci-lint, docs up to date
	@files=$$(gofmt -s -l $$(git ls-files '*.go')); test -z "$$files" || { echo "not gofmt'ed, run make fmt:" $$files >&2; exit 1; }
	$(LINT) ./...

# The linter sees one module at a time. A new module is linted unless it is excluded here: tools and tools/promtool have
# no code, and the other two have their own commands below.
VIEWTEST     := test/bench/internal/viewtest
LINT_MODULES  = $(filter-out tools tools/promtool $(VIEWTEST) test/clients/vault,$(patsubst %/go.mod,%,$(shell git ls-files '*/go.mod')))
lint-modules: $(BIN)/golangci-lint ## golangci-lint on the separate modules, except for the code of make lint-peers
	@for module in $(LINT_MODULES); do echo "$$module"; (cd $$module && $(LINT) ./...); done
	@# viewtest has no requirements of its own, so it loads only in a workspace with the benchmarks.
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; $(GO) -C "$$work" work init $(CURDIR)/test/bench $(CURDIR)/$(VIEWTEST); \
	  echo $(VIEWTEST); cd $(VIEWTEST) && GOWORK="$$work/go.work" $(LINT) ./...

lint-peers: $(BIN)/golangci-lint ## golangci-lint on the code that imports Vault or etcd, which must be compiled first
	cd test/clients/vault && $(LINT) ./...
	cd test/bench && $(LINT) --build-tags peers ./...

$(BIN)/golangci-lint: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

$(BIN)/tfplugindocs: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/hashicorp/terraform-plugin-docs/cmd/tfplugindocs

.PHONY: generate
RUN_TESTS = $(GO) test -vet=off -count=1 -run
# Each step may read what an earlier one wrote. The provider needs the fields of new options, so it is built after them.
generate: terraform $(BIN)/tfplugindocs ### write what follows from the code: the reference pages, the modules' arguments and variables, the alerts, and the golden files of options and routes
	@$(RUN_TESTS) '$(call suite,generate,./internal/resources/cluster/model)' ./internal/resources/cluster/model -update
	@$(RUN_TESTS) '$(call suite,generate,./internal/cluster/config/file)' ./internal/cluster/config/file -rewrite
	@$(RUN_TESTS) '$(call suite,generate,./engine/internal/endpoint/routes)' ./engine/internal/endpoint/routes -update
	@$(RUN_TESTS) '$(call suite,generate,./engine/internal/server/frontend)' ./engine/internal/server/frontend -update
	@$(RUN_TESTS) '$(call suite,generate,./test/cluster)' ./test/cluster -update
	@$(RUN_TESTS) '$(call suite,generate,./examples/modules)' ./examples/modules -update
	@$(RUN_TESTS) '$(call suite,generate,./examples/monitoring)' ./examples/monitoring -update
	@$(MAKE) --no-print-directory build
	@scripts/docs.sh "$(TERRAFORM)" $(BIN)/tfplugindocs
	@$(RUN_TESTS) '$(call suite,generate,./docs/reference)' ./docs/reference -update

.PHONY: docs-check
docs-check: build $(BIN)/dev.tfrc $(BIN)/tfplugindocs ## check that the generated docs are up to date
	@$(GO) test -vet=off ./docs/reference
	@if command -v "$(TERRAFORM)" >/dev/null; then scripts/docs.sh --check "$(TERRAFORM)" $(BIN)/tfplugindocs; \
	else echo "docs/ is not checked: no terraform or tofu on PATH (make terraform builds one)" >&2; fi

FIND_MDBOOK := $(TOOL) mdbook 0.5.2

.PHONY: docs
docs: ### the manual as a site with search, in bin/site; needs mdBook 0.5 or micromamba
	@mdbook=$$($(FIND_MDBOOK)); work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	  cp docs/site/* "$$work"; $(GO) run ./internal/manual site "$$work/src"; "$$mdbook" build --dest-dir $(BIN)/site "$$work"
	@echo "Open $(BIN)/site/index.html in a browser."
