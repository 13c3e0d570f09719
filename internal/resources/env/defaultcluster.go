// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ClusterRef holds the attributes location and cluster_id. Either may be null or unknown.
type ClusterRef struct{ Location, ID types.String }

// DefaultCluster is the cluster of the resources that select none. Its location is null if the provider has no default.
type DefaultCluster struct {
	ClusterRef

	mu struct {
		sync.Mutex
		searched bool
		found    occupant
		// supplied is the last known ID that a resource has got.
		supplied string
		// retired is the ID of a cluster that the apply destroys.
		retired string
	}
}

// occupant is what a run knows about the cluster at the default location.
type occupant struct {
	// id is empty if no cluster was found. err is set unless that is certain.
	id  string
	err error
	// created is set if the plan has a new holdfast_cluster there. It may adopt the existing cluster, unless replaced is set too.
	created, replaced bool
}

// searchTimeout allows for the start of tunnels.
const searchTimeout = time.Minute

// Expect records that the plan creates a cluster at l. The resources that depend on it are planned afterwards. It refuses a
// replacement if one was planned before, which would be lost unnoticed.
func (d *DefaultCluster) Expect(l spec.Location, replaces bool) diag.Diagnostic {
	own, err := spec.ParseLocation(d.Location.ValueString())
	if err != nil || own.String() != l.String() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.found.created = true
	d.mu.found.replaced = replaces
	if replaces && d.mu.supplied != "" {
		return unordered()
	}
	return nil
}

// Retire records that the apply destroys a cluster, so that no resource is created in it. It refuses that if one was already.
func (d *DefaultCluster) Retire(id string) diag.Diagnostic {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id != "" && d.mu.supplied == id {
		return unordered()
	}
	d.mu.retired = id
	return nil
}

func unordered() diag.Diagnostic {
	return diags.Error(problem.Error{What: "A resource does not wait for its cluster", Why: "it uses this cluster as the provider's default, and would be lost with it",
		Next: "Add this cluster to the depends_on of all resources without a location. The cluster was not changed."})
}

func (d *DefaultCluster) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.searched = false
	d.mu.found = occupant{}
	d.mu.retired = "" // a failed creation may continue under its ID
}

// DefaultID returns the cluster_id that a plan gives to a resource of the default cluster, and a diagnostic or nil. prior is the
// resource's state, or nil. The ID is looked up if the provider omits it, because only another ID replaces a resource. Without one,
// a new location would update the objects of one cluster with the versions of another.
func (e *Env) DefaultID(ctx context.Context, prior *ClusterRef) (types.String, diag.Diagnostic) {
	d := &e.Default
	if d.Location.IsUnknown() {
		return d.chooseID(occupant{err: ErrUnknown}, prior)
	}
	d.mu.Lock() // all resources share one search
	defer d.mu.Unlock()
	if !d.mu.searched {
		d.mu.found.id, d.mu.found.err = e.clusterAt(ctx, d.Location)
		d.mu.searched = true
	}
	at := d.mu.found
	if at.id == d.mu.retired {
		at.id = ""
	}
	id, notice := d.chooseID(at, prior)
	d.mu.supplied = cmp.Or(id.ValueString(), d.mu.supplied)
	return id, notice
}

// clusterAt returns the ID of the cluster at a location, or the empty string. It needs no running engine.
func (e *Env) clusterAt(ctx context.Context, location types.String) (string, error) {
	l, err := LocationOf(nil, location)
	if err != nil {
		return "", err
	}
	p, err := e.Open(l)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_, id, exists, err := p.Adopt(ctx)
	if err != nil || !exists {
		return "", err
	}
	return id, nil
}

// chooseID decides DefaultID. An ID that differs from the prior one, or is unknown, destroys the resource. That needs evidence of
// another cluster, so a mistyped or unreachable location is refused.
func (r ClusterRef) chooseID(at occupant, prior *ClusterRef) (types.String, diag.Diagnostic) {
	stated := r.ID.ValueString()
	switch {
	case r.ID.IsUnknown():
		return r.ID, nil
	case stated != "" && at.id != "" && at.id != stated:
		return r.ID, diags.Error(problem.Error{What: "Another cluster exists at the provider's location",
			Why:  fmt.Sprintf("%s holds the cluster with the id %s, but the provider's cluster_id is %s", r.Location.ValueString(), at.id, stated),
			Next: "Correct the location. If the cluster was created again, update or remove cluster_id."})
	case stated != "" && at.replaced:
		return r.ID, diags.Error(problem.Error{What: "The plan replaces the provider's cluster", Why: "the new cluster will not have the provider's cluster_id",
			Next: "Remove cluster_id from the provider."})
	case stated != "" && at.id == "" && prior != nil && !prior.ID.IsNull() && !prior.ID.Equal(r.ID):
		return r.ID, diags.Error(r.notFound(at.err, "The plan would replace this resource, because it has another cluster_id. Correct the provider's location and cluster_id."))
	case stated != "":
		return r.ID, nil
	case at.replaced, at.created && at.id == "":
		return types.StringUnknown(), nil
	case at.id != "":
		return types.StringValue(at.id), nil
	case prior == nil && at.err != nil && !r.Location.IsUnknown():
		return types.StringUnknown(), diags.Warning(r.notFound(at.err, "The apply needs it to be reachable."))
	case prior == nil:
		return types.StringUnknown(), nil
	case prior.Location.Equal(r.Location): // a plan must be able to repair or destroy a broken cluster
		return prior.ID, nil
	}
	return prior.ID, diags.Error(r.notFound(at.err, "The plan cannot tell whether this resource stays in its cluster. Correct the provider's location, "+
		"or set its cluster_id too. If this apply creates the cluster, add it to the depends_on of this resource."))
}

// notFound describes a default location at which no cluster was found. err is the reason, or nil if it holds none.
func (r ClusterRef) notFound(err error, next string) problem.Error {
	p := problem.Error{What: "The provider's cluster was not found", Why: r.Location.ValueString() + " holds no cluster", Next: next}
	if err != nil {
		p.Why = err.Error()
	}
	return p
}
