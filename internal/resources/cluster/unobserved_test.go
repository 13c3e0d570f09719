// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestUnobserved(t *testing.T) {
	other := errors.New("another cause")
	lose := func(v *observation, err error) {
		v.seen.Nodes["b"] = observe.Node{Name: "b", Err: err}
		delete(v.seen.Pending, "b")
	}
	for name, tc := range map[string]struct {
		edit    func(*observation)
		want    error // nil if everything was observed
		retried bool
	}{
		"everything responds":    {edit: func(*observation) {}},
		"a node is unreachable":  {func(v *observation) { lose(v, sshhost.ErrUnreachable) }, sshhost.ErrUnreachable, true},
		"a node rejects the key": {func(v *observation) { lose(v, sshhost.ErrAuth) }, sshhost.ErrAuth, false},
		"a machine is stopped": {edit: func(v *observation) {
			lose(v, other)
			v.seen.Platform = platform.Pending{"b": {{Impact: platform.Starts}}}
		}},
		"an unreachable machine has other drift": {func(v *observation) {
			lose(v, other)
			v.seen.Platform = platform.Pending{"b": {{Text: "label machine"}}}
		}, other, true},
		"no pending operations":     {func(v *observation) { delete(v.seen.Pending, "b") }, env.ErrNoPending, true},
		"the settings are unread":   {func(v *observation) { v.failures = []error{other} }, other, true},
		"no server is ready":        {func(v *observation) { v.health.Ready = nil }, errNoSettings, true},
		"the cloud does not answer": {func(v *observation) { v.seen.Unanswered = other }, other, true},
		"a permission is missing":   {func(v *observation) { v.seen.PlatformErrs = []error{gcemodel.ErrPermission} }, gcemodel.ErrPermission, false},
		"the plan reports an error": {edit: func(v *observation) { v.seen.PlatformErrs = []error{other} }},
		"the engines are stopped": {edit: func(v *observation) {
			v.health = health.Verdict{Findings: []health.Finding{{Kind: health.EngineStopped, Node: "a"}}}
		}},
	} {
		v := observation{health: health.Verdict{Ready: []string{"a", "b"}},
			seen: plan.Observation{Nodes: observe.Nodes{"a": {Name: "a"}, "b": {Name: "b"}}, Pending: observe.Pending{"a": {}, "b": {}}}}
		tc.edit(&v)
		switch p := v.unobserved([]string{"a", "b"}); {
		case p == nil && tc.want == nil:
		case p == nil || !errors.Is(p, tc.want):
			t.Errorf("%s: got %v, want %v", name, p, tc.want)
		case env.MayPass(diag.Diagnostics{env.NotObserved(*p)}) != tc.retried:
			t.Errorf("%s: retried: %t", name, !tc.retried)
		}
	}
	if env.MayPass(diag.Diagnostics{new(env.Env).FailedRefresh(problem.Error{Err: other})}) {
		t.Error("a refresh that is not read-only is repeated")
	}
}
