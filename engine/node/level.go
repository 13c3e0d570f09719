// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var _ httpapi.Leveler = (*Node)(nil)

// Level implements httpapi.Leveler.
func (n *Node) Level(ctx context.Context, partition string) (api.Level, error) {
	p, err := n.partition(partition)
	if err != nil {
		return api.Level{}, err
	}
	if p.running.Load() == nil {
		return api.Level{}, contract.ErrNoLeader
	}
	unknown := p.readable(ctx) != nil // a recovery still needs to know which servers respond
	all := p.levels(ctx)
	if unknown {
		all.Level = 0
	}
	return all, nil
}

// RaiseLevel implements httpapi.Leveler. The leader does it, whichever node was asked: no server may come in meanwhile.
func (n *Node) RaiseLevel(ctx context.Context, partition string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	v := p.view.Load()
	switch {
	case v.addr == "":
		return contract.ErrNoLeader
	case v.self:
		return p.members.raise(ctx)
	}
	h := p.hello()
	h.Raise = true
	w, err := p.ask(ctx, peernet.NodeOf(v.id), v.addr, h)
	switch {
	case err != nil:
		return fmt.Errorf("asking the leader, %s: %w", v.id, err)
	case w.Level <= kv.FirstLevel || !w.Leads: // it does not know the question, or leads no more
		return fmt.Errorf("%w: %s did not raise the level: ask again", contract.ErrRefused, v.id)
	case w.Why != "":
		return fmt.Errorf("%w: %s", contract.ErrRefused, w.Why)
	}
	return nil
}

// raiseFor raises the level for another node, and says why not.
func (p *partition) raiseFor(conn net.Conn) string {
	ctx, cancel := context.WithTimeout(p.ctx, changeTime)
	defer cancel()
	err := conn.SetDeadline(time.Now().Add(2 * changeTime))
	if err == nil {
		err = p.members.raise(ctx)
	}
	if err != nil {
		return strings.TrimPrefix(err.Error(), contract.ErrRefused.Error()+": ")
	}
	return ""
}

// levels asks every server of the configuration for the newest level that it knows.
func (p *partition) levels(ctx context.Context) api.Level {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	all := api.Level{Level: p.machine.Level(), Servers: map[string]uint64{}}
	var mu sync.Mutex // guards all.Servers
	var wg sync.WaitGroup
	for _, s := range p.running.Servers() {
		wg.Go(func() {
			level := p.levelOf(ctx, s)
			mu.Lock()
			defer mu.Unlock()
			all.Servers[string(s.ID)] = level
		})
	}
	wg.Wait()
	if len(all.Servers) > 0 {
		all.Known = slices.Min(slices.Collect(maps.Values(all.Servers)))
	}
	return all
}

// levelOf is the newest level that a server knows, 0 where it does not answer.
func (p *partition) levelOf(ctx context.Context, s raft.Server) uint64 {
	if string(s.ID) == p.self.Name {
		return kv.LatestLevel()
	}
	w, err := p.greet(ctx, peernet.NodeOf(string(s.ID)), string(s.Address))
	switch {
	case errors.Is(err, peernet.ErrRejected): // the first program does not know the question
		return kv.FirstLevel
	case err != nil || w.ID != string(s.ID):
		return 0
	}
	return w.Level
}

// raise brings the partition to the newest level that all its servers know.
func (m *members) raise(ctx context.Context) error {
	if err := m.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.changing.Release(1)
	p := m.p
	if p.machine.Level() >= kv.LatestLevel() {
		return nil
	}
	all := p.levels(ctx)
	var silent []string
	for id, level := range all.Servers {
		if level == 0 {
			silent = append(silent, id)
		}
	}
	slices.Sort(silent)
	switch {
	case len(silent) > 0:
		return fmt.Errorf("%w: %s does not answer, and may run an older program: upgrade or remove it first", contract.ErrRefused, strings.Join(silent, ", "))
	case all.Known <= all.Level:
		return nil
	}
	entry := kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: all.Known})
	if err := p.awaitRaft(ctx, func() raft.Future { return p.raft.Apply(entry, 0) }); err != nil {
		return err
	}
	p.log.Info("the level rose: older programs cannot read what is written from here on", "level", all.Known)
	return nil
}
