// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package diags converts problems to Terraform diagnostics. The summary states what failed, and the detail gives the
// cause and the remedy.
package diags

import (
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Error converts a problem to an error diagnostic.
func Error(p problem.Error) diag.Diagnostic {
	return withPath(p, diag.NewErrorDiagnostic(p.What, problem.Detail(p)))
}

// Warning converts a problem to a warning diagnostic.
func Warning(p problem.Error) diag.Diagnostic {
	return withPath(p, diag.NewWarningDiagnostic(p.What, problem.Detail(p)))
}

// Warn adds a warning for each problem.
func Warn(all []problem.Error, ds *diag.Diagnostics) {
	for _, p := range all {
		ds.Append(Warning(p))
	}
}

// Report adds the errors and warnings of a plan.
func Report(f plan.Findings, ds *diag.Diagnostics) {
	for _, p := range f.Errors {
		ds.Append(Error(p))
	}
	Warn(f.Warnings, ds)
}

func withPath(p problem.Error, d diag.Diagnostic) diag.Diagnostic {
	if p.Field == "" {
		return d
	}
	return diag.WithPath(attributePath(p.Field), d)
}

// mapAttributes lists the map attributes. The path segment after one of them is a map key.
var mapAttributes = map[string]bool{"nodes": true, "effective": true, "settings": true, "provision_secrets": true,
	"vars": true, "secret_vars": true, "env": true, "secret_env": true}

// attributePath parses a dotted path such as "nodes.a.raft_logstore.backend" or "stores.0.disk". Everything after
// "settings" is a single key, which may contain dots.
func attributePath(at string) path.Path {
	p := path.Empty()
	words := strings.Split(at, ".")
	inMap := false // the next word is a key
	for i, word := range words {
		n, err := strconv.Atoi(word)
		switch {
		case inMap && words[i-1] == "settings":
			return p.AtMapKey(strings.Join(words[i:], "."))
		case inMap:
			p = p.AtMapKey(word)
		case i > 0 && err == nil:
			p = p.AtListIndex(n)
		default:
			p = p.AtName(word)
		}
		inMap = !inMap && mapAttributes[word]
	}
	return p
}
