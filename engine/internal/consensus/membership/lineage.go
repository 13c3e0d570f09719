// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// lineagePoll is the interval between rounds of hellos during a recovery, or while lineages differ.
	lineagePoll = 250 * time.Millisecond

	rejoinAdvice = "To rejoin with an empty store, remove the node from the cluster's configuration, apply, and add it again; without such a configuration, run holdfast operator reset-server"
)

var errSuperseded = fmt.Errorf("%w: the cluster was recovered without this server's log. Its data is unchanged. %s", errReplaced, rejoinAdvice)

// A lineageTracker maintains a partition's lineage: it takes part in recoveries (recover.go), and stops a server whose
// log belongs to another history than the cluster's. Its goroutine is idle while all servers agree.
type lineageTracker struct {
	m *Manager
	peernet.Fence

	saving sync.Mutex // held while the file and the record in memory differ

	request   atomic.Pointer[peersRequest] // this server's peers.json; nil without one
	suspended atomic.Bool                  // the fence is closed, and the log no longer changes
	problem   atomic.Pointer[api.Problem]
	canceled  atomic.Pointer[api.Problem] // this server's request, until there is a leader
	requested time.Time                   // when a request that lists this server was last seen; for run only
}

// load reads the stored record. The fence stays closed until prepare.
func (l *lineageTracker) load(m *Manager, state quorum.State) (err error) {
	l.m = m
	l.Init()
	log := m.r.Log()
	var r lineage.Record
	if state == quorum.Bootstrapped && len(m.others.all()) > 0 {
		r, err = lineage.LoadExisting(log.Dir, log.Identity)
	} else { // it has no log yet, or no other history to be confused with
		r, err = lineage.Load(log.Dir)
	}
	l.use(r)
	return err
}

// save makes r durable, and then uses it.
func (l *lineageTracker) save(r lineage.Record) error {
	l.saving.Lock()
	defer l.saving.Unlock()
	if err := lineage.Save(l.m.r.Log().Dir, r); err != nil {
		return fmt.Errorf("saving the lineage: %w", err)
	}
	l.use(r)
	return nil
}

// RewriteLineage replaces the lineage file with the record in memory.
func (m *Manager) RewriteLineage() error {
	m.lineage.saving.Lock()
	defer m.lineage.saving.Unlock()
	return lineage.Save(m.r.Log().Dir, m.lineage.Record())
}

func (l *lineageTracker) use(r lineage.Record) {
	l.m.r.VoteFloor().Require(r.Recovery.Term)
	l.SetRecord(r)
}

// lineageReport returns what this server reports in a hello.
func (m *Manager) lineageReport() lineage.Peer {
	// The order of these reads matters. It ensures that a recovery request is never reported together with the lineage that
	// it produced, and that the position of a suspended server is final.
	self := lineage.Peer{Record: m.lineage.Record(), Suspended: m.lineage.suspended.Load()}
	if request := m.lineage.request.Load(); request != nil {
		self.Request = request.servers
	}
	if rf := m.r.Raft().Load(); rf != nil && rf.State() != raft.Shutdown {
		v := m.r.LeaderInfo()
		self.ID, self.Last, self.Term, self.Leads = raft.ServerID(m.r.ID()), m.r.Raft().LastPosition(), rf.CurrentTerm(), v.Self && m.r.Transport().HasLease(v.Term)
		self.SoleVoter = slices.Equal(m.voterNodes(), []string{m.node})
	}
	return self
}

// lineagePeer returns the report in a hello. It returns the zero value for a hello without one.
func (h *hello) lineagePeer() (p lineage.Peer) {
	if h.Lineage != nil {
		p = *h.Lineage
	}
	p.ID = raft.ServerID(h.ID)
	return p
}

// runsRaft reports whether the sender takes part in a raft group.
func (h *hello) runsRaft() bool {
	return h.State == quorum.Bootstrapped && h.Lineage != nil && h.Lineage.Term > 0
}

// checkLineage returns ErrOtherLineage if the sender of h belongs to another lineage. In that case, nothing that it reports
// about the cluster applies to this server.
func (m *Manager) checkLineage(h *hello) error {
	other := h.lineagePeer()
	if !m.r.Running() || h.State != quorum.Bootstrapped && other.Term == 0 {
		return nil // one of the two has no log
	}
	if other.Request != nil {
		m.lineage.Signal()
	}
	return m.lineage.Compare(m.lineage.Record().ID, other.Record.ID)
}

// lineagePeers returns the reports of the servers that responded and run raft.
func lineagePeers(greetings []greeting) (peers []lineage.Peer) {
	for _, g := range greetings {
		if (g.err == nil || errors.Is(g.err, peernet.ErrOtherLineage)) && g.runsRaft() {
			peers = append(peers, g.lineagePeer())
		}
	}
	return peers
}

// run returns when ctx is done or the partition fails.
func (l *lineageTracker) run(ctx context.Context) {
	err := l.appendMembership(ctx) // the process may have exited right after recording a recovery
	for err == nil {
		if !l.suspended.Load() && l.problem.Load() == nil {
			select {
			case <-l.Changed():
			case <-ctx.Done():
				return
			}
		}
		if err = l.step(ctx); err != nil {
			break
		}
		if !retry.Sleep(ctx, lineagePoll) {
			return
		}
	}
	if ctx.Err() == nil {
		l.m.r.Fail(err)
	}
}

// step polls the other servers and acts on their reports.
func (l *lineageTracker) step(ctx context.Context) error {
	peers := l.poll(ctx)
	self := l.m.lineageReport()
	if ctx.Err() != nil || self.ID == "" { // raft has shut down
		return nil //nolint:nilerr // run sees the context
	}
	if r, ok := lineage.Choose(self.Record.ID, peers); ok && self.Last.Index == 0 && self.Record.ID.Compare(r.ID) != lineage.Same {
		return l.follow(ctx, r) // a joining server that has received nothing yet
	}
	merged := self.Record
	var unrelated []lineage.Peer
	for _, other := range peers {
		switch self.Record.ID.Compare(other.Record.ID) {
		case lineage.Newer:
			return l.follow(ctx, lineage.Record{ID: other.Record.ID, Recovery: other.Record.Recovery})
		case lineage.Unrelated:
			unrelated = append(unrelated, other)
		case lineage.Same:
			merged.ID = merged.ID.Merge(other.Record.ID)
		case lineage.Older: // the hello has informed that server
		}
	}
	if merged.ID.String() != self.Record.ID.String() {
		if err := l.save(merged); err != nil {
			return err
		}
	}
	if active, err := l.advanceRecovery(ctx, peers); active || err != nil {
		return err
	}
	return l.reportUnrelated(unrelated)
}

// poll greets the configured servers, and those in peers.json at the addresses given there.
func (l *lineageTracker) poll(ctx context.Context) []lineage.Peer {
	servers := slices.Clone(l.m.others.all())
	if request := l.request.Load(); request != nil {
		for _, s := range request.servers {
			listed := contract.Server{Name: peernet.NodeOf(string(s.ID)), Address: string(s.Address)}
			if listed.Name != l.m.node && !slices.ContainsFunc(servers, func(o contract.Server) bool { return o.Name == listed.Name && o.Address == listed.Address }) {
				servers = append(servers, listed)
			}
		}
	}
	return lineagePeers(l.m.greetEach(ctx, servers))
}

// follow moves this server to another lineage. If its log does not allow that, the server exits, and does not start again.
func (l *lineageTracker) follow(ctx context.Context, next lineage.Record) error {
	if err := l.suspend(ctx); err != nil {
		return err
	}
	self := l.m.lineageReport()
	if self.Last.Index == 0 || next.Admits(self) {
		return l.switchTo(ctx, next)
	}
	self.Record.Superseded = true
	return errors.Join(errSuperseded, l.save(self.Record), l.cancelRequest())
}

// reportUnrelated shows servers of an unrelated lineage in the status. It returns an error if they have a leader and
// leave this server without a possible majority.
func (l *lineageTracker) reportUnrelated(peers []lineage.Peer) error {
	if len(peers) == 0 {
		l.report(nil)
		return nil
	}
	var nodes []string
	for _, p := range peers {
		nodes = append(nodes, peernet.NodeOf(string(p.ID)))
	}
	names, voters := strings.Join(nodes, ", "), l.m.voterNodes()
	rest := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return slices.Contains(nodes, v) })
	if len(voters) > 0 && !isMajority(rest, voters) && slices.ContainsFunc(peers, func(p lineage.Peer) bool { return p.Leads }) {
		return fmt.Errorf("%w: its log belongs to another bootstrap or recovery than that of %s. Its data is unchanged. Check that the right disk is mounted. %s",
			errReplaced, names, rejoinAdvice)
	}
	l.report(&api.Problem{
		What: fmt.Sprintf("partition %s refuses connections from %s", l.m.r.Name(), names),
		Why:  peernet.ErrOtherLineage.Error() + ", or that server was downgraded to a version without lineages",
		Next: "Check that the right disks are mounted. Stop the servers whose data you do not want to keep, and run holdfast operator reset-server on them",
	})
	return nil
}

// report shows a problem in the status and logs it once; nil clears it.
func (l *lineageTracker) report(p *api.Problem) {
	if old := l.problem.Swap(p); p != nil && (old == nil || *old != *p) {
		l.m.log.Warn(p.What, "why", p.Why, "next", p.Next)
	}
}
