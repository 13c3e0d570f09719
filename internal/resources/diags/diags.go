// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package diags converts problems to Terraform diagnostics. The summary states what failed, and the detail gives the
// cause and the remedy.
package diags

import (
	"github.com/hashicorp/terraform-plugin-framework/diag"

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

func withPath(p problem.Error, d diag.Diagnostic) diag.Diagnostic {
	if p.Field == "" {
		return d
	}
	return diag.WithPath(attributePath(p.Field), d)
}
