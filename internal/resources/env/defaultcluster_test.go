// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestChooseID(t *testing.T) {
	text, unknown, null := types.StringValue, types.StringUnknown(), types.StringNull()
	here, elsewhere := text("gce:acme/orders"), text("gce:acme/other")
	stayed, moved := &ClusterRef{here, text("old")}, &ClusterRef{elsewhere, text("old")}
	down := occupant{err: errors.New("no response")}
	for name, tc := range map[string]struct {
		provider ClusterRef
		at       occupant
		prior    *ClusterRef
		want     types.String
		// says is the severity and the start of the diagnostic.
		says string
	}{
		"a new resource":                   {provider: ClusterRef{here, null}, at: occupant{id: "new"}, want: text("new")},
		"an empty ID":                      {provider: ClusterRef{here, text("")}, at: occupant{id: "new"}, want: text("new")},
		"a cluster that does not exist":    {provider: ClusterRef{here, null}, want: unknown},
		"a new resource during an outage":  {provider: ClusterRef{here, null}, at: down, want: unknown, says: "Warning: The provider's cluster was not found"},
		"an outage":                        {provider: ClusterRef{here, null}, at: down, prior: stayed, want: text("old")},
		"a deleted cluster":                {provider: ClusterRef{here, null}, prior: stayed, want: text("old")},
		"a cluster that was created again": {provider: ClusterRef{here, null}, at: occupant{id: "new"}, prior: stayed, want: text("new")},
		"a cluster that the plan creates":  {provider: ClusterRef{here, null}, at: occupant{created: true}, prior: moved, want: unknown},
		"a cluster that the plan adopts":   {provider: ClusterRef{here, null}, at: occupant{id: "old", created: true}, prior: stayed, want: text("old")},
		"a cluster that the plan replaces": {provider: ClusterRef{here, null}, at: occupant{id: "old", created: true, replaced: true}, prior: stayed, want: unknown},
		"another way to the same cluster":  {provider: ClusterRef{here, null}, at: occupant{id: "old"}, prior: moved, want: text("old")},
		"another cluster":                  {provider: ClusterRef{here, null}, at: occupant{id: "new"}, prior: moved, want: text("new")},
		"a mistyped location":              {provider: ClusterRef{here, null}, prior: moved, want: text("old"), says: "Error: The provider's cluster was not found"},
		"an unreachable new location":      {provider: ClusterRef{here, null}, at: down, prior: moved, want: text("old"), says: "Error: The provider's cluster was not found"},
		"an unknown location":              {provider: ClusterRef{unknown, null}, at: occupant{err: ErrUnknown}, prior: stayed, want: text("old"), says: "Error: The provider's cluster was not found"},
		"an unknown location, at first":    {provider: ClusterRef{unknown, null}, at: occupant{err: ErrUnknown}, want: unknown},
		"an unknown location with an ID":   {provider: ClusterRef{unknown, text("old")}, at: occupant{err: ErrUnknown}, prior: stayed, want: text("old")},
		"an unknown ID":                    {provider: ClusterRef{here, unknown}, at: occupant{id: "old"}, prior: stayed, want: unknown},
		"an ID that the plan replaces":     {provider: ClusterRef{here, text("old")}, at: occupant{id: "old", created: true, replaced: true}, prior: stayed, want: text("old"), says: "Error: The plan replaces"},
		"a new ID during an outage":        {provider: ClusterRef{here, text("odl")}, at: down, prior: stayed, want: text("odl"), says: "Error: The provider's cluster was not found"},
		"a mistyped ID":                    {provider: ClusterRef{here, text("odl")}, at: occupant{id: "old"}, prior: stayed, want: text("odl"), says: "Error: Another cluster exists"},
	} {
		got, d := tc.provider.chooseID(tc.at, tc.prior)
		said := ""
		if d != nil {
			said = d.Severity().String() + ": " + d.Summary()
		}
		if !got.Equal(tc.want) || (said == "") != (tc.says == "") || !strings.HasPrefix(said, tc.says) {
			t.Errorf("%s: got %v and %q, want %v and %q", name, got, said, tc.want, tc.says)
		}
	}
}

// occupied is a platform that has the cluster "old".
type occupied struct{ platform.Platform }

func (occupied) Adopt(context.Context) (name, id string, ok bool, err error) {
	return "orders", "old", true, nil
}

// Terraform handles a resource without depends_on before or after its cluster. In neither order may it be lost with that cluster.
func TestResourceThatDoesNotWait(t *testing.T) {
	at := spec.Location{Directory: "/srv/orders"}
	for name, destroy := range map[string]func(*DefaultCluster) diag.Diagnostic{
		"plan":  func(d *DefaultCluster) diag.Diagnostic { return d.Expect(at, true) },
		"apply": func(d *DefaultCluster) diag.Diagnostic { return d.Retire("old") },
	} {
		start := func() *Env {
			e := &Env{Local: func(string) (platform.Platform, error) { return occupied{}, nil }}
			e.Default.Location = types.StringValue(at.String())
			return e
		}
		e := start()
		if id, _ := e.DefaultID(t.Context(), nil); id.ValueString() != "old" || destroy(&e.Default) == nil {
			t.Errorf("%s: a resource has got the ID %v, and the cluster must then be kept", name, id)
		}
		e = start()
		refused := destroy(&e.Default)
		if id, _ := e.DefaultID(t.Context(), nil); refused != nil || !id.IsUnknown() {
			t.Errorf("%s: after the cluster, whose diagnostic is %v, a resource has got the ID %v", name, refused, id)
		}
	}
}
