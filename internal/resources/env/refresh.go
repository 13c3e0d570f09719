// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A read-only refresh that could not observe everything is repeated. The pause outlasts the time for which a platform
// remembers a failed connection.
const (
	refreshAttempts = 3
	refreshPause    = 6 * time.Second
	refreshWindow   = time.Minute // no attempt starts later
)

// RetryRead repeats read while what it could not observe may return.
func RetryRead(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse, read func(context.Context, resource.ReadRequest, *resource.ReadResponse)) {
	before, began := *resp, time.Now()
	for attempt := 1; ; attempt++ {
		read(ctx, req, resp)
		if attempt == refreshAttempts || time.Since(began) > refreshWindow || !MayPass(resp.Diagnostics) || !retry.Sleep(ctx, refreshPause) {
			return
		}
		*resp = before
	}
}

// MayPass reports whether a refresh failed to observe something for a reason that may be temporary.
func MayPass(ds diag.Diagnostics) bool {
	lasting := []error{sshhost.ErrAuth, sshhost.ErrNoKey, sshhost.ErrPassphrase, sshhost.ErrHostKey, sshhost.ErrHostKeyUnknown, sshhost.ErrConfig,
		gcemodel.ErrPermission, ErrUnknown}
	return slices.ContainsFunc(ds, func(d diag.Diagnostic) bool {
		u, ok := d.(Unobserved)
		return ok && !slices.ContainsFunc(lasting, func(class error) bool { return errors.Is(u.Err, class) })
	})
}

// ExplainUnreachable returns a copy of a verdict whose remedies for unreachable nodes tell whether their changes in the plan are
// drift. They are if the platform's steps show that the machine is stopped or missing.
func ExplainUnreachable(v health.Verdict, steps platform.Pending) health.Verdict {
	v.Findings = slices.Clone(v.Findings)
	for i, f := range v.Findings {
		if f.Kind != health.Unreachable {
			continue
		}
		switch absence(steps[f.Node]) {
		case platform.Creates:
			v.Findings[i].Remedy = "Its instance was deleted, or was never created. An apply creates it."
		case platform.Starts:
			v.Findings[i].Remedy = "Its instance is not running. An apply starts it."
		default:
			v.Findings[i].Remedy = strings.TrimSpace(f.Remedy + " The plan shows a change for a node that it could not observe, which is not evidence of drift. " +
				"With read_only in the provider, such a plan fails instead.")
		}
	}
	return v
}

// absence returns Creates if a node's steps show that its machine is missing, Starts if it is stopped, and otherwise nothing.
func absence(steps []platform.Step) platform.Impact {
	for _, s := range steps {
		if s.Impact == platform.Creates || s.Impact == platform.Starts {
			return s.Impact
		}
	}
	return ""
}

// ErrNoPending means that an agent returned its status, but not its pending operations.
var ErrNoPending = errors.New("its agent did not report the state of its disks, units and files")

// UnobservedNodes returns why the named nodes could not be compared with the configuration. A machine that the
// platform reports as stopped or missing was observed.
func UnobservedNodes(seen plan.Observation, names []string) []error {
	var all []error
	for _, name := range names {
		_, reported := seen.Pending[name]
		switch n := seen.Nodes[name]; {
		case !n.Reachable() && absence(seen.Platform[name]) == "":
			all = append(all, fmt.Errorf("node %s: %w", name, n.Err))
		case n.Reachable() && !reported:
			all = append(all, fmt.Errorf("node %s: %w", name, ErrNoPending))
		}
	}
	return all
}

// FinalObserveTimeout limits the final observation after an apply, including one that failed or was interrupted. The
// observation reuses open connections, and also inspects the disks.
const FinalObserveTimeout = 40 * time.Second
