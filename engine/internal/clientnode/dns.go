// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// remoteNames is the names.Source of a client node. It queries the servers.
type remoteNames struct{ servers *api.Client }

// Node implements names.Source.
func (s remoteNames) Node(ctx context.Context, name string) (api.Node, bool, error) {
	all, _, err := s.servers.Nodes(ctx, api.Read{Consistency: api.Stale})
	for _, n := range all {
		if strings.EqualFold(n.Node, name) {
			return n, true, err
		}
	}
	return api.Node{}, false, err
}

// Service implements names.Source.
func (s remoteNames) Service(ctx context.Context, name string) ([]api.ServiceEntry, error) {
	all, _, err := s.servers.Service(ctx, name, false, api.Read{Consistency: api.Stale})
	return all, err
}

// Query implements names.Source.
func (s remoteNames) Query(ctx context.Context, name string) (api.QueryResult, bool, error) {
	found, err := s.servers.ExecuteQuery(ctx, name, api.ExecuteOptions{Read: api.Read{Consistency: api.Stale}})
	if errors.Is(err, api.ErrNoQuery) {
		return found, false, nil
	}
	return found, err == nil, err
}
