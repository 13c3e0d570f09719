// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Snapshots is the part of raftlog.Snapshots that a supplier reads.
type Snapshots interface {
	Intact() []raft.SnapshotMeta
	Newest() (index, term uint64)
	Export(id string, w io.Writer) error
}

// A Supplier sends the intact entries and snapshots of a partition to servers that repair theirs. It only reads.
type Supplier struct {
	Log       Log
	Snapshots Snapshots
	// Policy is called for each request. It returns an error if this server's data must not be copied.
	Policy func() (Policy, error)
	// Spawn runs a function in a goroutine of the supplier's owner, or returns false if the owner is stopping.
	Spawn func(func()) bool

	// Set for a partition that is not running.
	fixed    *inventory
	progress func()
}

// Listen accepts requests until ctx is done. The endpoint must have a fence, which admits only servers of its lineage.
func (s Supplier) Listen(ctx context.Context, endpoint *peernet.Endpoint, node string) {
	endpoint.Handle(peernet.KindRefill, node, func(conn net.Conn, _ string) {
		l := newLink(conn, idleTimeout, s.progress)
		if !s.Spawn(func() { s.serve(ctx, l) }) {
			l.close()
		}
	})
}

// serve logs no errors, because the receiver reports them.
func (s Supplier) serve(ctx context.Context, l link) {
	defer l.close()
	stop := context.AfterFunc(ctx, l.close)
	defer stop()
	for {
		var req request
		if l.receive(&req) != nil {
			return
		}
		if err := s.respond(l, req); err != nil {
			_ = l.send(response{Error: err.Error()}) // the connection ends either way
			return
		}
	}
}

func (s Supplier) respond(l link, req request) error {
	policy, err := s.Policy()
	switch {
	case err != nil:
		return err
	case req.KeepAlive:
		return nil
	case req.Inventory != nil:
		return s.sendInventory(l, *req.Inventory, policy)
	case req.Entries != nil:
		return readRun(s.Log, *req.Entries, func(e *raft.Log) error { return l.send(response{Entry: e}) })
	case req.Snapshot != "":
		return s.Snapshots.Export(req.Snapshot, stateWriter{l})
	}
	return errors.ErrUnsupported
}

func (s Supplier) sendInventory(l link, from uint64, policy Policy) error {
	if s.fixed != nil {
		v := *s.fixed
		v.Snapshots = s.Snapshots.Intact()
		return l.send(response{Inventory: &v})
	}
	sent := time.Now()
	v, err := takeInventory(s.Log, s.Snapshots, from, func(error) error {
		if time.Since(sent) < responseTimeout/10 {
			return nil
		}
		sent = time.Now()
		return l.send(response{})
	})
	if err != nil {
		return err
	}
	v.Policy = policy
	return l.send(response{Inventory: v})
}

// readRun passes the entries at the indexes of a run to visit.
func readRun(log Log, r run, visit func(*raft.Log) error) error {
	for index := r.First; index <= r.Last; index++ {
		e := new(raft.Log)
		if err := log.GetLog(index, e); err != nil {
			return err
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	return nil
}

type stateWriter struct{ link }

func (w stateWriter) Write(b []byte) (int, error) { return len(b), w.send(response{State: b}) }
