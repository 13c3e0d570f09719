// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A server whose log is corrupt asks the leader for permission to set it aside (quorum.MayRejoin). The leader responds
// only after the others have committed an entry without that server's vote. The server then joins like one that lost its log.

var (
	// ErrRejoinLater means that a server may not set its log aside yet.
	ErrRejoinLater = errors.New("the automatic repair is waiting")
	// ErrNoMajority is ErrRejoinLater when no leader has responded.
	ErrNoMajority = fmt.Errorf("%w: the other servers have no leader", ErrRejoinLater)
	// ErrRepairDisabled means that the cluster's settings forbid it.
	ErrRepairDisabled = errors.New("the setting " + settings.AutoRepair + " is false")
	// ErrNoOtherServer means that no other server could have the data.
	ErrNoOtherServer = errors.New("no other server has the data")
)

const (
	// reportLifetime is how long a server shows another's request in its status. The requester repeats it sooner.
	reportLifetime = 2 * time.Minute
	// maxCause limits the text of the error in a request.
	maxCause = 1024
)

// A rejoinRequest is the part of a hello that requests permission to set a corrupt log aside.
type rejoinRequest struct {
	Cause string `json:"cause"` // names the file
	// Older means that the cause is vfs.ErrOlderStore, and names its own remedy.
	Older bool `json:"older,omitempty"`
}

// A rejoinResponse is the leader's decision. Other servers send none.
type rejoinResponse struct {
	Granted  bool `json:"granted,omitempty"`
	Disabled bool `json:"disabled,omitempty"`
}

// A Rejoiner is a server that requests permission to set its corrupt log aside.
type Rejoiner struct {
	Node, ID string
	Servers  []contract.Server // including this one
	Lineage  *lineage.Record   // nil if it is unreadable
	Endpoint *peernet.Endpoint
}

// Ask returns nil if the server may set its log aside. It needs no running replica.
func (j Rejoiner) Ask(ctx context.Context, cause *vfs.CorruptError) error {
	text := cause.Error()
	request := rejoinRequest{Cause: text[:min(len(text), maxCause)], Older: errors.Is(cause, vfs.ErrOlderStore)}
	h := hello{Level: kv.LatestLevel(), Node: j.Node, ID: j.ID, State: quorum.Lost, Rejoin: &request}
	if j.Lineage != nil {
		h.State, h.Lineage = quorum.Bootstrapped, &lineage.Peer{Record: *j.Lineage}
	}
	var greetings []greeting
	for _, s := range j.Servers {
		if s.Name == j.Node {
			h.Address = s.Address
		} else {
			greetings = append(greetings, greeting{server: s})
		}
	}
	var wg sync.WaitGroup
	for i := range greetings {
		g := &greetings[i]
		wg.Go(func() {
			g.err = j.Endpoint.Exchange(ctx, peernet.Peer{ID: g.server.Name, Addr: g.server.Address}, h, &g.helloResponse)
		})
	}
	wg.Wait()
	return rejoinResult(greetings)
}

// rejoinResult interprets the responses of all other servers.
func rejoinResult(greetings []greeting) error {
	if len(greetings) == 0 {
		return ErrNoOtherServer
	}
	err := ErrNoMajority
	for _, g := range greetings {
		switch {
		case g.err != nil:
		case g.Replaced != "":
			return fmt.Errorf("%w, according to node %s", errReplaced, g.server.Name)
		case g.Decision != nil && g.Decision.Granted:
			return nil
		case g.Decision != nil && g.Decision.Disabled:
			return ErrRepairDisabled
		case g.Why != "":
			err = fmt.Errorf("%w: node %s reports: %s", ErrRejoinLater, g.server.Name, g.Why)
		case g.Leads:
			err = fmt.Errorf("%w: the leader, %s, runs a version without repairs", ErrRejoinLater, g.ID)
		}
	}
	return err
}

// AskToRejoin is Rejoiner.Ask for a running server. A leader first transfers leadership, if its successor would agree.
func (m *Manager) AskToRejoin(ctx context.Context, cause *vfs.CorruptError) error {
	if v := m.r.LeaderInfo(); v.Ready && len(m.others.all()) > 0 {
		if err := m.autopilot.changing.Acquire(ctx, 1); err != nil {
			return err
		}
		_, why := m.autopilot.mayRejoin(v, m.r.ID())
		m.autopilot.changing.Release(1)
		if why != "" {
			return fmt.Errorf("%w: %s", ErrRejoinLater, why)
		}
		if err := m.r.TransferLeader(ctx, replica.Transfer{Why: cause.Error()}); err != nil {
			return fmt.Errorf("%w: %w", ErrRejoinLater, err)
		}
	}
	return Rejoiner{Node: m.node, ID: m.r.ID(), Servers: m.Servers(), Lineage: new(m.lineage.Record()), Endpoint: m.opts.Endpoint}.Ask(ctx, cause)
}

// mayRejoin is quorum.MayRejoin with what this leader knows. The caller holds a.changing.
func (a *autopilot) mayRejoin(leads *replica.LeaderInfo, id string) (quorum.Change, string) {
	now := time.Now()
	view := a.view(leads, now)
	view.Requests = a.asking(now)
	for other, h := range view.Health {
		if other == a.granted.id { // it has been in contact, although not through raft
			h.Silent = min(h.Silent, now.Sub(a.granted.at))
		}
		h.Unheard = h.Unheard || a.m.opts.Hashes.Differs(other)
		view.Health[other] = h
	}
	var voters []string
	for _, s := range a.m.Servers() {
		if s.Voter {
			voters = append(voters, s.Name)
		}
	}
	return quorum.MayRejoin(view, id, voters, a.rules)
}

// A grant is the most recent rejoin permission that this leader gave.
type grant struct {
	id string
	at time.Time
}

// decideRejoin responds to a request on the leader.
func (a *autopilot) decideRejoin(leads *replica.LeaderInfo, h *hello, w *helloResponse) {
	m := a.m
	w.Decision = &rejoinResponse{}
	member := slices.ContainsFunc(m.r.Raft().Servers(), func(s raft.Server) bool { return string(s.ID) == h.ID })
	if !member && a.replacementOf(*h) != "" {
		w.Replaced = noReplacement
	} else if m.opts.Settings != nil && m.opts.Settings().Set[settings.AutoRepair] == "false" {
		w.Decision.Disabled = true
	} else if !member { // no quorum depends on its log
		w.Decision.Granted = true
	} else if err := a.grantRejoin(leads, h.ID); err != nil {
		w.Why = err.Error()
	} else {
		w.Decision.Granted = true
		m.log.Warn("a server that cannot use its log may set its data aside and rejoin", "server", h.ID, "cause", h.Rejoin.Cause)
	}
}

func (a *autopilot) grantRejoin(leads *replica.LeaderInfo, id string) (err error) {
	m := a.m
	ctx, cancel := context.WithTimeout(m.ctx, changeTimeout)
	defer cancel()
	if err := a.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.changing.Release(1)
	change, why := a.mayRejoin(leads, id)
	switch {
	case why != "":
		return errors.New(why)
	case id == m.r.ID():
		return fmt.Errorf("server %s is the leader: two machines have this name", id)
	}
	if change.Kind != quorum.None {
		err = a.apply(change)
	} else { // an earlier demotion may not be committed yet
		err = m.r.WaitFor(ctx, func() raft.Future { return m.r.Raft().Load().Barrier(changeTimeout) })
	}
	if err == nil { // the request must not make a server that is still a voter count as responsive
		a.granted = grant{id, time.Now()}
		delete(a.healthySince, id) // a server that still runs must not regain its vote before it stops
	}
	return err
}
