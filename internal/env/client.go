// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/textfile"
)

// maxToken bounds the file of a token.
const maxToken = 4 << 10

// TokenRefused is the error of a refresh through endpoints that was denied. A warning would let a check for drift pass
// although it saw nothing.
func TokenRefused(err error) problem.Error {
	return problem.From("The cluster refused Terraform's token", err,
		"Set HOLDFAST_HTTP_TOKEN or HOLDFAST_HTTP_TOKEN_FILE to a token that may read it. To plan without reading it, add -refresh=false.")
}

// Client is a client of nodes at addresses, with the token of the environment: it is in no configuration and no state.
func Client(addresses []string) (*api.Client, error) {
	token := os.Getenv("HOLDFAST_HTTP_TOKEN")
	if file := os.Getenv("HOLDFAST_HTTP_TOKEN_FILE"); file != "" {
		b, err := textfile.Read(file, maxToken)
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		token = cmp.Or(strings.TrimSpace(string(b)), token)
	}
	cfg := api.Config{Addresses: addresses}
	if token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {token}}
	}
	return api.New(cfg)
}
