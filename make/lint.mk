# Formatting, the linter and generated documentation.

.PHONY: fmt
fmt: ## gofmt
	gofmt -s -w $$(git ls-files '*.go')

.PHONY: lint
lint: $(BIN)/golangci-lint docs-check ## gofmt, vet, golangci-lint, docs up to date
	@files=$$(gofmt -s -l $$(git ls-files '*.go')); test -z "$$files" || { echo "not gofmt'ed, run make fmt:" $$files >&2; exit 1; }
	nice $(BIN)/golangci-lint run --timeout 30m ./...

$(BIN)/golangci-lint: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

$(BIN)/tfplugindocs: tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	cd tools && $(GO) build -o $@ github.com/hashicorp/terraform-plugin-docs/cmd/tfplugindocs

.PHONY: generate
generate: build terraform $(BIN)/tfplugindocs ### generate docs/ from the schema, templates, examples and command help, and the fields of new options
	@$(GO) test -count=1 -run Generated ./internal/resources/cluster/model -update
	@scripts/docs.sh "$(TERRAFORM)" $(BIN)/tfplugindocs
	@$(GO) test -count=1 -run Generated ./docs/reference -update

.PHONY: docs-check
docs-check: build $(BIN)/dev.tfrc $(BIN)/tfplugindocs ## check that the generated docs are up to date
	@$(GO) test -vet=off ./docs/reference
	@if command -v "$(TERRAFORM)" >/dev/null; then scripts/docs.sh --check "$(TERRAFORM)" $(BIN)/tfplugindocs; \
	else echo "docs/ is not checked: no terraform or tofu on PATH (make terraform builds one)" >&2; fi
