// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package diags shows a problem in Terraform: a summary that says what failed, and a
// detail that says why and what to do next.
package diags

import (
	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Error makes an error of a problem.
func Error(p problem.Error) diag.Diagnostic {
	return withPath(p, diag.NewErrorDiagnostic(p.What, problem.Detail(p)))
}

// Warning makes a warning of a problem.
func Warning(p problem.Error) diag.Diagnostic {
	return withPath(p, diag.NewWarningDiagnostic(p.What, problem.Detail(p)))
}

func withPath(p problem.Error, d diag.Diagnostic) diag.Diagnostic {
	if p.Field == "" {
		return d
	}
	return diag.WithPath(attributePath(p.Field), d)
}
