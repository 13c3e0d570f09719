// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"errors"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// UnobservedSummary is the summary of every error about something that a read-only plan could not read. Scripts match it,
// so it must not change.
const UnobservedSummary = "The cluster could not be observed"

// Unobserved is the diagnostic with UnobservedSummary.
type Unobserved struct {
	diag.ErrorDiagnostic
	// Err is the cause, or nil.
	Err error
}

// NotObserved returns the error for something that a read-only plan could not read.
func NotObserved(p problem.Error) Unobserved {
	p.Why = p.What + ": " + p.Problem().Why
	if errors.Is(p.Err, gcemodel.ErrPermission) { // the platform's advice names the roles of an operator
		p.Next = "Grant the read permissions that the guide to drift checks lists."
	}
	p.Next = strings.TrimSpace(p.Next + " Whether anything has drifted is unknown.")
	return Unobserved{ErrorDiagnostic: diag.NewErrorDiagnostic(UnobservedSummary, problem.Detail(p)), Err: p.Err}
}

// FailedRefresh returns the diagnostic of a refresh that keeps the previous state because it could not read the object. It is
// a warning, so that an apply can still repair or destroy a cluster. A read-only plan has no such use, and fails instead of
// reporting no changes.
func (e *Env) FailedRefresh(p problem.Error) diag.Diagnostic {
	if e.ReadOnly {
		return NotObserved(p)
	}
	return diags.Warning(p)
}

// Unchanged returns the diagnostics of a plan that leaves a cluster or a pool as it is. A read-only plan fails if there is drift
// nevertheless, because its exit code would deny that. A plan with changes does not, so that it can be saved for a repair.
func (e *Env) Unchanged(b plan.Baseline) diag.Diagnostics {
	if p := b.Overrides(); p != nil && e.ReadOnly {
		return diag.Diagnostics{diags.Error(*p)}
	}
	return nil
}

// FailedRead returns the error of a data source that could not read its cluster.
func (e *Env) FailedRead(what string, err error) diag.Diagnostic {
	if e.ReadOnly {
		return NotObserved(problem.From(what, err, ""))
	}
	return diags.Error(DataSourceError(what, err))
}

// HidesValues reports whether the target's keys are returned without their values, as an agent returns them to observers.
func (e *Env) HidesValues(t Target) bool {
	if !e.ReadOnly || t.Direct() {
		return false
	}
	l, err := LocationOf(t.Local, t.Location)
	return err == nil && l.Remote()
}
