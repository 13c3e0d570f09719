// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/statehash"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Options configure a manager.
type Options struct {
	Node      string
	Endpoint  *peernet.Endpoint
	Hashes    *statehash.Checker
	Snapshots *raftlog.Snapshots
	// Servers are all servers that the cluster is meant to have, including this one.
	Servers []contract.Server
	// Joins means that this server never bootstraps a log. New means that no server of the cluster has ever run,
	// so that a majority may bootstrap it.
	Joins, New bool
	Timing     contract.Timing
	// Discovers means that the configuration does not name the servers, so that any may replace another.
	Discovers bool
	// Presence, if set, returns what gossip knows of a node. Without it, no server is removed automatically.
	Presence func(node string) quorum.Presence
	// ReconnectTimeout is how long a failed server is expected to return.
	ReconnectTimeout time.Duration
	// NodeID, Version and Locality are reported to the leader.
	NodeID, Version, Locality string
	// ACLPolicy returns the default policy in a state, or the empty string if ACLs are disabled.
	ACLPolicy func(*kv.StateMachine) string
	// OnBootstrap, if set, is called when this server has bootstrapped the log together with the others.
	OnBootstrap func()
	// Settings, if set, returns the cluster settings.
	Settings func() kv.Settings
}

// A Manager maintains this server's membership in one partition and, while it leads, that of the others.
//
// Its goroutines belong to the replica.
type Manager struct {
	r       *replica.Replica
	opts    Options
	node    string
	address string
	log     hclog.Logger
	ctx     context.Context // the replica's

	others   others
	votes    atomic.Bool // this server is meant to be a voter
	leaving  atomic.Bool // it gives up its vote in order to stop
	logState atomic.Pointer[quorum.State]
	waiting  atomic.Pointer[string] // why it is not a full member yet

	lineage   lineageTracker
	autopilot *autopilot
	health    *healthTracker
	rejoins   rejoinReports

	hellos chan *hello // respond → restoreVoteFloor; depth 16, dropped when full; never closed
}

// New returns the manager of a replica that has not started.
func New(r *replica.Replica, o Options) *Manager {
	m := &Manager{r: r, opts: o, node: o.Node, log: r.Logger(), ctx: r.Context(), hellos: make(chan *hello, 16)}
	m.address = o.Servers[slices.IndexFunc(o.Servers, m.isSelf)].Address
	m.SetServers(o.Servers)
	m.autopilot, m.health = newAutopilot(m, &o.Timing), newHealthTracker(m)
	r.Use(feature.Hooks{Routes: map[string]feature.Route{"GET /members": m.health.serve}})
	return m
}

func (m *Manager) isSelf(s contract.Server) bool { return s.Name == m.node }

// SetServers replaces the list of servers that the cluster is meant to have. It must include this one.
func (m *Manager) SetServers(servers []contract.Server) {
	m.others.set(slices.DeleteFunc(slices.Clone(servers), m.isSelf))
	m.votes.Store(servers[slices.IndexFunc(servers, m.isSelf)].Voter)
}

// Votes reports whether this server is meant to be a voter.
func (m *Manager) Votes() bool { return m.votes.Load() }

// meantToVote reports whether another node's server is to have a vote. All discovered servers are.
func (m *Manager) meantToVote(node string) bool {
	return m.opts.Discovers || slices.ContainsFunc(m.others.all(), func(s contract.Server) bool { return s.Name == node && s.Voter })
}

// Others returns the servers that the cluster is meant to have, without this one. Callers must not change the result.
func (m *Manager) Others() []contract.Server { return m.others.all() }

// Servers returns the servers that the cluster is meant to have, including this one.
func (m *Manager) Servers() []contract.Server {
	return append(slices.Clone(m.others.all()), contract.Server{Name: m.node, Address: m.address, Voter: m.votes.Load()})
}

// Lineage returns the identity of the log's history.
func (m *Manager) Lineage() lineage.ID { return m.lineage.Record().ID }

// Start starts the replica. A server without a log may have to wait for the others, and does so in the background.
func (m *Manager) Start() error {
	state, err := m.stateOfLog()
	if err != nil {
		return err
	}
	if state == quorum.Lost {
		m.recordLoss()
	}
	if m.opts.Joins && state == quorum.Blank {
		state = quorum.Lost // in this state it waits for a server that has a log
	}
	if err := m.lineage.load(m, state); err != nil {
		return err
	}
	m.opts.Endpoint.Guard(&m.lineage.Fence)
	if m.setState(state); state != quorum.Bootstrapped {
		m.r.MarkEmpty()
	}
	m.opts.Endpoint.Handle(peernet.KindHello, m.node, m.acceptHello)
	log := m.r.Log()
	id := cmp.Or(log.Identity.ServerID, m.node)
	if quarantined, err := m.opts.Hashes.LoadQuarantine(id); quarantined || err != nil {
		return err
	}
	switch {
	case state != quorum.Bootstrapped && len(m.others.all()) == 0:
		return m.bootstrap(m.ctx)
	case state != quorum.Bootstrapped:
		m.r.Spawn(func() {
			if err := m.bootstrap(m.ctx); err != nil && m.ctx.Err() == nil {
				m.r.Fail(err)
			}
		})
		return nil
	case log.Identity.ServerID == "":
		if err := store.MarkBootstrapped(log.StorePath, log.Partition); err != nil {
			return err
		}
	default:
		log.ResumeJoin()
	}
	return m.run(id)
}

// run starts raft as the server with the given ID, and then the manager's goroutines.
func (m *Manager) run(id string) error {
	if *m.logState.Load() != quorum.Bootstrapped || len(m.others.all()) == 0 {
		m.r.VoteFloor().Set(lineage.Position{}, 0) // it has never voted, or no other server could know
	}
	if err := m.lineage.prepare(id); err != nil {
		return err
	}
	m.opts.Hashes.Identify(id)
	if err := m.r.Start(id, m); err != nil {
		return err
	}
	m.waiting.Store(nil)
	m.opts.Hashes.Start(m.exchangeHashes)
	loops := []func(context.Context){m.health.run, m.restoreVoteFloor, m.lineage.run, m.autopilot.run}
	if m.r.Log().Converted && m.r.Checkpoints() != nil {
		loops = append(loops, m.requestCheckpoints)
	}
	for _, loop := range loops {
		m.r.Spawn(func() { loop(m.ctx) })
	}
	return nil
}

// Report returns the partition's status. It reads memory only.
func (m *Manager) Report() api.Partition {
	running := m.r.Running()
	s := m.r.Report()
	if w := m.waiting.Load(); w != nil {
		s.Waiting = *w
	}
	if !running {
		s.Waiting = cmp.Or(s.Waiting, "it is checking whether the other servers have a log")
		return s
	}
	if problem := m.lineage.problem.Load(); problem != nil && problem.Failing {
		s.Waiting = problem.Why
	}
	if s.Waiting == "" && !m.isConfigured() {
		s.Waiting = "the leader has not added it to the raft configuration yet"
	}
	id := m.Lineage()
	s.Lineage, s.Recoveries = id.String(), len(id.Recoveries)
	return s
}

// Problem returns what is wrong with the lineage or a recovery, or nil.
func (m *Manager) Problem() *api.Problem {
	if m.r.LeaderInfo().Addr != "" {
		m.lineage.canceled.Store(nil)
	}
	return cmp.Or(m.lineage.problem.Load(), m.lineage.canceled.Load())
}

// PlacementProblem returns a locality whose loss would stop the cluster, or nil.
func (m *Manager) PlacementProblem() *api.Problem {
	return localityProblem(m.health.state.Load().Servers)
}

// others are the other servers that the cluster is meant to have. They receive this server's hellos; only the raft
// configuration determines who votes.
type others struct {
	list atomic.Pointer[[]contract.Server]
}

func (o *others) set(servers []contract.Server) { o.list.Store(&servers) }

func (o *others) all() []contract.Server {
	if l := o.list.Load(); l != nil {
		return *l
	}
	return nil
}
