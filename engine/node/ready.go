// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
)

var _ httpapi.ReadinessReporter = (*Node)(nil)

// Ready implements httpapi.ReadinessReporter.
func (n *Node) Ready() error {
	for _, s := range n.stores {
		p := s.partition
		if err := p.inService(); err != nil {
			return err
		}
		if p.view.Load().addr == "" {
			return fmt.Errorf("%w: partition %q has no leader", httpapi.ErrNotReady, p.name)
		}
	}
	return nil
}

// serving returns the named partition if it may serve a request for data.
func (n *Node) serving(_ context.Context, name string, _ httpapi.Consistency) (*partition, error) {
	p, err := n.partition(name)
	if err != nil {
		return nil, err
	}
	return p, p.inService()
}
