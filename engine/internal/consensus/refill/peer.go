// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A peer is the connection to a supplier for one attempt at a repair.
type peer struct {
	link
	name      string
	inventory *inventory
}

// connect returns a peer with its inventory from an index on. The connection is closed when ctx is done.
func connect(ctx context.Context, endpoint *peernet.Endpoint, s contract.Server, from uint64, progress func()) (*peer, error) {
	conn, err := endpoint.Dial(ctx, peernet.Peer{ID: s.Name, Addr: s.Address}, peernet.KindRefill)
	if errors.Is(err, peernet.ErrRejected) {
		return nil, fmt.Errorf("node %s supplies no entries: %w", s.Name, err)
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", s.Name, err)
	}
	p := &peer{link: newLink(conn, responseTimeout, progress), name: s.Name}
	context.AfterFunc(ctx, p.close)
	return p, p.call(request{Inventory: &from}, func(r response) (bool, error) {
		p.inventory = r.Inventory
		return r.Inventory != nil, nil
	})
}

// call sends a request, and passes the responses to visit until that is done.
func (p *peer) call(req request, visit func(response) (done bool, err error)) error {
	if err := p.send(req); err != nil {
		return fmt.Errorf("node %s: %w", p.name, err)
	}
	for {
		var r response
		if err := p.receive(&r); err != nil {
			return fmt.Errorf("node %s: %w", p.name, err)
		}
		if r.Error != "" {
			return fmt.Errorf("node %s reports: %s", p.name, r.Error)
		}
		if done, err := visit(r); done || err != nil {
			return err
		}
	}
}

// entries passes the entries of a run to visit. Their indexes and term prove that they are the ones in the inventory.
func (p *peer) entries(want run, visit func(*raft.Log) error) error {
	next := want.First
	return p.call(request{Entries: &want}, func(r response) (bool, error) {
		if r.Entry == nil || r.Entry.Index != next || r.Entry.Term != want.Term {
			return false, fmt.Errorf("node %s: %w", p.name, errChanged)
		}
		next++
		return next > want.Last, visit(r.Entry)
	})
}

// snapshot passes the state of a snapshot to visit. The supplier sends its last part only if the whole state is intact.
func (p *peer) snapshot(meta raft.SnapshotMeta, visit func([]byte) error) error {
	left := meta.Size
	return p.call(request{Snapshot: meta.ID}, func(r response) (bool, error) {
		left -= int64(len(r.State))
		if left < 0 {
			return false, fmt.Errorf("node %s sent more than the %d bytes of snapshot %s", p.name, meta.Size, meta.ID)
		}
		return left == 0, visit(r.State)
	})
}
