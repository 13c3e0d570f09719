// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Inside is what an import names in a cluster: in that of a place, or of endpoints.
type Inside struct {
	spec.Location
	Endpoints map[string]string // by any name
	// API selects the provider's api.endpoints.
	API  bool
	Name string
}

// ParseInside reads LOCATION#NAME, api#NAME and "http://HOST:PORT[,…]#NAME". what is the kind of thing that is named.
func ParseInside(id, what string) (Inside, error) {
	where, name, ok := spec.CutLocation(id)
	if !ok || where == "" {
		name := strings.ToUpper(what)
		return Inside{}, fmt.Errorf("%q does not name a %s: write LOCATION#%s, local:DIRECTORY#%s for example, http://HOST:PORT#%s, or api#%s for the provider's endpoints", id, what, name, name, name, name)
	}
	if where == "api" {
		return Inside{API: true, Name: name}, nil
	}
	in := Inside{Endpoints: map[string]string{}, Name: name}
	for i, a := range strings.Split(where, ",") {
		if !strings.HasPrefix(a, "http://") && !strings.HasPrefix(a, "https://") {
			l, err := spec.ParseLocation(where)
			return Inside{Location: l, Name: name}, err
		}
		in.Endpoints[fmt.Sprintf("n%d", i+1)] = a
	}
	return in, nil
}

// NodeNames are nodes by the addresses that an import named, called as the cluster calls them.
func (e *Env) NodeNames(ctx context.Context, endpoints map[string]string) map[string]string {
	all := map[string]string{}
	for name, address := range endpoints {
		c, err := e.directClient([]string{address})
		if err == nil {
			var s api.NodeStores
			if s, err = c.Stores(ctx); err == nil && s.Node != "" && all[s.Node] == "" {
				name = s.Node
			}
			c.Close()
		}
		all[name] = address
	}
	return all
}

// Unprotected tells whether the cluster in a place may be deleted: by what is on record, or as it has lost its record.
func (e *Env) Unprotected(ctx context.Context, l spec.Location) bool {
	p, err := e.Open(l)
	if err != nil {
		return false
	}
	_, id, _, unseen := p.Adopt(ctx)
	hold, err := p.Hold(ctx, id)
	if hold == nil {
		return err == nil && unseen != nil
	}
	return !hold.Protected
}
