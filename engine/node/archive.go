// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var _ httpapi.Archiver = (*Node)(nil)

// Archive implements httpapi.Archiver. The keys come from this node's memory: the
// leader answers one read for it, and no disk is read. The exception is a stale archive of a node
// that has had no leader since it started, which is rebuilt from its disk.
func (n *Node) Archive(ctx context.Context, partition string, c contract.Consistency) (httpapi.Archive, contract.Meta, error) {
	names := []string{partition}
	if partition == "" {
		names = names[:0]
		for i := range n.ordered {
			names = append(names, PartitionName(i))
		}
	}
	a := &archive{meta: backup.Meta{Cluster: n.cfg.Cluster, ClusterID: n.cfg.ClusterID, Node: n.cfg.Node, Created: time.Now().UTC()}}
	said := contract.Meta{KnownLeader: true}
	for _, name := range names {
		p, err := n.serving(ctx, name, contract.Default) // the local state is checked below
		if err != nil {
			return nil, contract.Meta{}, err
		}
		r := p.running.Load()
		if r == nil || *p.logState.Load() != quorum.Begun {
			return nil, contract.Meta{}, fmt.Errorf("%w: this node is no member of the partition %q yet, and has no data: ask another one", contract.ErrRefused, p.name)
		}
		machine := p.machine
		switch leaderless := p.view.Load().addr == ""; {
		case c != contract.Stale:
			err = n.freshen(ctx, p)
		case !leaderless:
			err = p.readable(ctx)
		case p.fresh.caughtUp.Load():
			said.KnownLeader = false
			a.meta.Unapplied += r.LastIndex() - r.AppliedIndex()
		default: // a survivor that was restarted
			var entries uint64
			machine, entries, err = p.replay(ctx)
			said.KnownLeader = false
			a.meta.Replayed += entries
		}
		if err != nil {
			return nil, contract.Meta{}, err
		}
		if c == contract.Stale {
			said.LastContact = max(said.LastContact, p.lastContact())
		}
		a.meta.Partitions = append(a.meta.Partitions, backup.Partition{Name: p.name, Term: r.CurrentTerm()})
		a.machines = append(a.machines, machine)
	}
	a.meta.Stale, a.meta.LastContact = c == contract.Stale, said.LastContact.Milliseconds()
	for _, m := range a.machines { // all at about the same time, once none is waited for
		a.exports = append(a.exports, m.Export())
	}
	said.Index = a.exports[0].Index
	return a, said, nil
}

// freshen waits until this node has every change of a key that was acknowledged before the call.
func (n *Node) freshen(ctx context.Context, p *partition) error {
	// No key has an empty name, and for one that is not there a leader answers with the index of the
	// last change of any.
	last, _, err := n.Read(ctx, p.name, kv.Query{Kind: kv.QueryGet}, contract.Consistent)
	if err == nil && last.Index == 1 { // which also stands for none
		last, _, err = n.Read(ctx, p.name, kv.Query{Kind: kv.QueryKeys}, contract.Consistent)
		if !last.Found {
			last.Index = 0
		}
	}
	if err != nil {
		return err
	}
	if err := n.freshenCatalog(ctx, p, contract.Consistent); err != nil && !errors.Is(err, contract.ErrLevel) {
		return err
	}
	return p.awaitState(ctx, n.cfg.RetryWindow, func() bool { return p.fresh.caughtUp.Load() && p.machine.Index() >= last.Index })
}

// archive implements httpapi.Archive.
type archive struct {
	meta     backup.Meta
	machines []*kv.StateMachine
	exports  []*kv.Export
}

// WriteTo implements io.WriterTo.
func (a *archive) WriteTo(w io.Writer) (int64, error) {
	out := &written{w: w}
	err := backup.Write(out, a.meta, a.exports)
	return out.n, err
}

// Close implements io.Closer.
func (a *archive) Close() error {
	for _, e := range a.exports {
		e.Close()
	}
	return nil
}

// written counts the bytes that went through.
type written struct {
	w io.Writer
	n int64
}

func (c *written) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// ArchiveMeta is what an archive says of itself.
type ArchiveMeta = backup.Meta

// SaveArchive puts an archive in the place of a file once all of it is on the disk and was read back from there. Until
// then it has another name, which a process that is killed leaves behind, for the next one to remove.
func SaveArchive(ctx context.Context, name string, fill func(io.Writer) error) (m *ArchiveMeta, err error) {
	err = destination.WriteFile(ctx, name, fill, func(r io.Reader) error {
		m, err = backup.Read(r, backup.Visitor{})
		return err
	})
	return m, err
}

// ReadArchive reads the file of an archive to its end and checks every bit of it, without a node. Where key is
// not nil it is called for each key, with the bytes that it takes, before that is certain.
func ReadArchive(f io.ReadSeeker, key func(name string, size int)) (*ArchiveMeta, error) {
	var v backup.Visitor
	if key != nil {
		v.Key = func(_ *backup.Partition, e *kv.Entry, encoded []byte) error {
			if e.Key != "" {
				key(e.Key, len(encoded))
			}
			return nil
		}
	}
	return backup.ReadFile(f, v)
}
