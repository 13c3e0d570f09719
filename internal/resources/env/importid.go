// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// ImportID is a parsed import ID. It names an object in a cluster, and identifies the cluster by location or by
// endpoints.
type ImportID struct {
	spec.Location
	Endpoints map[string]string // keyed by arbitrary names
	// API selects the provider's api.endpoints.
	API  bool
	Name string
}

// ParseImportID parses an import ID of the form LOCATION#NAME, api#NAME or "http://HOST:PORT[,…]#NAME". what is the kind
// of object, for error messages.
func ParseImportID(id, what string) (ImportID, error) {
	where, name, ok := spec.CutLocation(id)
	if !ok || where == "" {
		name := strings.ToUpper(what)
		return ImportID{}, fmt.Errorf("%q does not name a %s: write LOCATION#%s, local:DIRECTORY#%s for example, http://HOST:PORT#%s, or api#%s for the provider's endpoints", id, what, name, name, name, name)
	}
	if where == "api" {
		return ImportID{API: true, Name: name}, nil
	}
	in := ImportID{Endpoints: map[string]string{}, Name: name}
	for i, a := range strings.Split(where, ",") {
		if !strings.HasPrefix(a, "http://") && !strings.HasPrefix(a, "https://") {
			l, err := spec.ParseLocation(where)
			return ImportID{Location: l, Name: name}, err
		}
		in.Endpoints[fmt.Sprintf("n%d", i+1)] = a
	}
	return in, nil
}

// ImportedTarget returns the attributes "location" and "endpoints" for an import ID.
func (e *Env) ImportedTarget(ctx context.Context, id ImportID) (location types.String, endpoints types.Map) {
	endpoints = types.MapNull(types.StringType)
	switch {
	case id.API:
	case id.Endpoints == nil:
		location = types.StringValue(id.String())
	default:
		endpoints, _ = types.MapValueFrom(ctx, types.StringType, e.NodeNames(ctx, id.Endpoints)) // strings only
	}
	return location, endpoints
}

// NodeNames returns the endpoints of an import ID keyed by the names that the nodes report. An endpoint that does not
// respond keeps its key.
func (e *Env) NodeNames(ctx context.Context, endpoints map[string]string) map[string]string {
	all := map[string]string{}
	for name, address := range endpoints {
		c, err := e.directClient([]string{address})
		if err == nil {
			var s api.NodeStores
			if s, err = c.Stores(ctx); err == nil && s.Node != "" && all[s.Node] == "" {
				name = s.Node
			}
		}
		all[name] = address
	}
	return all
}

// Unprotected reports whether the cluster at l may be deleted, either because its record does not enable deletion
// protection or because the record is lost.
func (e *Env) Unprotected(ctx context.Context, l spec.Location) bool {
	p, err := e.Open(l)
	if err != nil {
		return false
	}
	_, id, _, unseen := p.Adopt(ctx)
	hold, err := p.Ownership(ctx, id)
	if hold == nil {
		return err == nil && unseen != nil
	}
	return !hold.Protected
}

// TargetUnprotected is Unprotected for a target, after a request that may have used up the time of ctx. A cluster that is reached
// directly counts as protected.
func (e *Env) TargetUnprotected(ctx context.Context, t Target) bool {
	if t.Direct() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	l, err := LocationOf(t.Local, t.Location)
	return err == nil && e.Unprotected(ctx, l)
}
