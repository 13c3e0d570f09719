// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"context"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Reports requests a new report from each of the named servers, and returns those that arrive in time, by name. It leaves
// no connection open.
func (s *Surveyor) Reports(ctx context.Context, names []string) map[string]*api.NodeStores {
	defer s.transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	reports := map[string]*api.NodeStores{}
	for _, name := range names {
		wg.Go(func() {
			if r, err := s.report(ctx, name); err == nil {
				mu.Lock()
				defer mu.Unlock()
				reports[name] = r
			}
		})
	}
	wg.Wait()
	return reports
}
