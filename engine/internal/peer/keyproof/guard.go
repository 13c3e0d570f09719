// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Config configures a Guard.
type Config struct {
	// Challenge returns nil if the older node at the other end of a gossip connection has the key.
	Challenge func(conn net.Conn, key []byte) error
	// Optional means that no proof is required, while a running cluster gets its first key or goes back to an older release. Such
	// a release would leave File outdated, so the node deletes it, and its next start is that of an upgraded node.
	Optional bool
	// Dir is the directory of File. If it is empty, every start is the node's first.
	Dir string
	// Signs are files in Dir, any of which shows that the node has run before.
	Signs  []string
	Logger hclog.Logger
}

// A Guard decides whether a node connects with nodes that give no proof. It is safe for concurrent use. The first call of a
// method other than Exception and Enforced reads File.
type Guard struct {
	Config
	loaded   sync.Once
	enforced context.Context
	enforce  context.CancelFunc

	mu struct {
		sync.Mutex
		state   state
		needing []string
		saved   state // the content of File; zero if there is none
	}
}

// NewGuard returns a Guard without reading the disk.
func NewGuard(cfg Config) *Guard {
	g := &Guard{Config: cfg}
	g.enforced, g.enforce = context.WithCancel(context.Background())
	return g
}

func (g *Guard) load() {
	g.loaded.Do(func() {
		s, saved, err := load(g.Dir, g.Signs)
		if g.Optional {
			s = initial(g.Dir, g.Signs)
			saved = false
		} else if err != nil {
			g.Logger.Warn("cannot read whether older nodes are exempt from proving the gossip key: this node decides again, as a new one does", "error", err)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.mu.state = s
		if saved {
			g.mu.saved = s
		}
		if s.Stage == enforcing {
			g.enforce()
		}
	})
}

func (g *Guard) stage() stage {
	g.load()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.state.Stage
}

// Begin creates File if it is missing. A node calls it before it creates any of the Signs, or its next start would take it for an
// upgraded one. servers are those that it knows, and members those that gossip had before this start.
func (g *Guard) Begin(servers, members []string) error {
	g.load()
	g.mu.Lock()
	if g.mu.saved.Stage == "" {
		g.mu.state.Awaited = servers
	}
	if g.mu.saved.Stage == "" && g.mu.state.Stage == excepting {
		g.mu.state.Older = map[string]time.Time{}
		for _, name := range members {
			g.mu.state.Older[name] = time.Time{}
		}
	}
	g.mu.Unlock()
	return g.Save()
}

// Save writes File if the state has changed. It waits for as long as the disk does, and must not be called concurrently.
func (g *Guard) Save() error {
	g.load()
	if g.Optional {
		return remove(g.Dir)
	}
	g.mu.Lock()
	s, saved := g.mu.state, g.mu.saved
	g.mu.Unlock()
	if s.Stage == saved.Stage && slices.Equal(s.Awaited, saved.Awaited) && maps.EqualFunc(s.Older, saved.Older, time.Time.Equal) {
		return nil
	}
	if err := save(g.Dir, s); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.saved = s
	return nil
}

// Excepts reports whether the node makes the exception for older nodes.
func (g *Guard) Excepts() bool { return g.stage() == excepting }

// MayExcept reports whether FoundOlder would start the exception.
func (g *Guard) MayExcept() bool { return g.stage() == fresh }

// FoundOlder starts the exception, if that is still possible, after a node has passed the Challenge.
func (g *Guard) FoundOlder() {
	g.load()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.state.Stage == fresh {
		g.setLocked(state{Stage: excepting, Awaited: g.mu.state.Awaited})
	}
}

// Forget stops waiting for a member that has been missing since the start, and reports whether the node did wait for it.
func (g *Guard) Forget(name string) bool {
	g.load()
	g.mu.Lock()
	defer g.mu.Unlock()
	_, waited := g.mu.state.Older[name]
	g.mu.state.Older = maps.Clone(g.mu.state.Older) // Save may be reading it
	delete(g.mu.state.Older, name)
	return waited
}

// Review starts or ends the exception if the evidence calls for that.
func (g *Guard) Review(e Evidence) {
	g.load()
	g.mu.Lock()
	defer g.mu.Unlock()
	next, needing := decide(g.mu.state, e)
	g.mu.needing = needing
	g.setLocked(next)
}

func (g *Guard) setLocked(next state) {
	switch was := g.mu.state.Stage; {
	case g.Optional: // no stage requires the key
	case was == fresh && next.Stage == excepting:
		g.Logger.Warn("the server port does not require the gossip key yet, because the cluster has nodes of 0.5.0 or earlier", "next", "Upgrade them")
	case was == excepting && next.Stage == enforcing:
		g.Logger.Info("no older node is left: the server port requires the gossip key from now on")
	}
	g.mu.state = next
	if next.Stage == enforcing {
		g.enforce()
	}
}

// Exception reports whether the node makes the exception, and for which nodes. It reads memory only.
func (g *Guard) Exception() (needing []string, made bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.needing, g.mu.state.Stage == excepting
}

// Enforced returns a context that is done once the node will never make the exception again.
func (g *Guard) Enforced() context.Context { return g.enforced }
