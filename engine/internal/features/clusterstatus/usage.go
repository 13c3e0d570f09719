// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
)

// Usage returns self and the usage of the other servers, sorted by name. Each of them authorizes the caller's token
// itself. Calls take turns, so that they leave connections for Cluster.
func (s *Surveyor) Usage(ctx context.Context, self api.NodeUsage, token string, top int) ([]api.NodeUsage, error) {
	select {
	case s.usageTurn <- struct{}{}:
		defer func() { <-s.usageTurn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	client := jsonclient.Client{Transport: s.transport, MaxBytes: maxReport, Header: http.Header{"X-Consul-Token": {acl.SecretForHeader(token)}}}
	servers := s.cfg.Servers()
	all := make([]api.NodeUsage, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		if server.Name == self.Node {
			all[i] = self
			continue
		}
		wg.Go(func() {
			if err := client.Read(ctx, "http://"+server.Address+"/v1/agent/usage?top="+strconv.Itoa(top), &all[i]); err != nil {
				if ctx.Err() != nil {
					err = errNoResponse
				}
				all[i] = api.NodeUsage{Node: server.Name, Error: err.Error()}
			}
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b api.NodeUsage) int { return cmp.Compare(a.Node, b.Node) })
	return all, nil
}
