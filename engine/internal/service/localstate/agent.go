// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/probe"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Listing holds the catalog entries of one node.
type Listing struct {
	Node     api.Node // without a name if the catalog does not have the node
	Services []api.NodeService
	Checks   []api.HealthCheck
}

// Catalog is the cluster's catalog. Its methods are called concurrently, and return a *Rejection if an immediate
// retry is pointless. The Rejection wraps acl.ErrDenied or acl.ErrUnknown if the token is the cause.
type Catalog interface {
	Register(ctx context.Context, r api.CatalogRegistration, token string) error
	// Deregister succeeds for an entry that does not exist.
	Deregister(ctx context.Context, d api.CatalogDeregistration, token string) error
	// Own returns this node's entries, including every acknowledged write, but not the service and checks that the leader
	// maintains. It fails until the leader has registered this node.
	Own(ctx context.Context) (Listing, error)
}

// Config configures an Agent.
type Config struct {
	Node string
	Dir  string // the agent's directory, created on the first write; empty disables persistence
	// FS holds Dir, and SideFS holds SideFile; the operating system's by default.
	FS, SideFS vfs.FS
	// SideFile receives the changes while writes to Dir are stalled. It is optional, and its directory must exist.
	SideFile string
	Catalog  Catalog
	// HasLeader reports whether this node can reach a leader. It must not block. If it is nil, any failure of Catalog
	// counts as having no leader.
	HasLeader func() bool
	// Hurry, if set, is called repeatedly while a caller waits for its change to reach the catalog. It must not block, and reports
	// whether it may yet find a leader. since is the start of the wait.
	Hurry func(since time.Time) (searching bool)
	// Generation, if set, returns a number that changes when the node's catalog entry is replaced, as by a restore. One goroutine
	// polls it, and it may block until there is a change.
	Generation func(context.Context) (uint64, error)
	// Lookup returns the entries of any node, for alias checks. They may be stale.
	Lookup func(ctx context.Context, node string) (Listing, error)
	Logger hclog.Logger
	Probe  func(context.Context, *servicedef.Check) (status, output string) // if set, it replaces package probe
	Dial   probe.Dialer                                                     // the operating system's by default
	// NodeTLS is as in probe.Prober.
	NodeTLS func() *tls.Config
	// RefusesLinkLocal reports whether checks that are not in Definitions must avoid link-local and metadata addresses. It
	// returns an error while the node does not know the setting. If it is nil, those addresses are refused.
	RefusesLinkLocal func(context.Context) (bool, error)

	// Ledger is charged for the services and checks, and for each run of a check. If it is nil, they are unlimited.
	Ledger *budget.Ledger
	// Started, if set, delays all checks that use the network or run a command until it is closed.
	Started <-chan struct{}
	// Progress, if set, is called by Open after each file that it has read.
	Progress func()

	// Tokens has the node's own tokens, for the services that have none.
	Tokens acl.Config
	// ACLs, if set, are used to report insufficient tokens before the servers refuse them.
	ACLs ACLs
	// ResolveCurrent resolves a token for the verification of Caller.Claims. It fails instead of using assumed settings, a cache
	// or the state of a server that lags.
	ResolveCurrent func(ctx context.Context, secret string) (*acl.Identity, error)

	// Definitions come from the configuration files.
	Definitions servicedef.Definitions
	// Scripts and TTLOnly restrict the checks that may be registered. TTLOnly forbids checks that use the network or run a
	// command, unless they are in Definitions. A stored check that is now forbidden becomes critical and is not run.
	Scripts servicedef.Scripts
	TTLOnly bool
	// Passive is the initial value of SetPassive.
	Passive bool
}

// Agent manages the services and checks of one node. It is safe for concurrent use.
type Agent struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	queues queues

	// Each has depth 1, and is never closed.
	wake     chan struct{} // a change → run
	replaced chan struct{} // watch → run
	saveWake chan struct{} // a change → save
	sideWake chan struct{} // a change, or save → saveToSide

	mu struct {
		sync.Mutex
		services map[string]*service
		checks   map[string]*check
		// The keys of services by FoldID and by name, and those of checks by FoldID and by the ID of their service.
		serviceIDs, named, checkIDs, checksOf index
		revisions                             Revisions

		aliases  map[aliasTarget]*aliasGroup
		meta     map[string]string
		reported map[string]string // the last Report
		defined  *servicedef.Set   // the current Definitions
		passive  bool
		// outputInterval is Definitions.CheckUpdateInterval.
		outputInterval time.Duration
		// clock advances with every change. It starts above any value that an earlier process used.
		clock    uint64
		changed  chan struct{} // closed by the next change
		progress chan struct{} // closed by the next result of a write to the catalog or a disk

		unverified  map[string]*unverified // by service; the catalog receives nothing until it is empty
		unpermitted map[key]denial         // the result of the last audit
		validities  validities             // replaced by each audit
		logged      logged

		charges charges

		syncState
		disk
	}
}

// service is guarded by Agent.mu.
type service struct {
	def        api.NodeService
	configured bool     // it comes from Definitions
	token      string   // of its definition or registration; may be empty
	tags       []string // those of the catalog, if EnableTagOverride has let them replace def's
	charge     charge
}

func (s *service) current() api.NodeService {
	out := s.def
	if s.tags != nil {
		out.Tags = s.tags
	}
	return out
}

// check is guarded by Agent.mu, except for its constant def, configured and charge.client.
type check struct {
	def            servicedef.Check
	configured     bool
	token          string // set if it differs from the service's token; def holds no token
	status, output string
	until          time.Time   // when the TTL expires
	critical       time.Time   // when the check became critical, or zero
	changed        time.Time   // when the status last changed, or zero in a file of a release before 0.3.0
	good, bad      int         // consecutive results
	waiting        time.Time   // when a run was due that the node's limits delay, or zero
	deferred       *time.Timer // set while the catalog need not have the output yet
	charge         charge
	stop           func() // called under Agent.mu
}

// Open reads the files, applies cfg.Definitions, and starts the checks.
func Open(cfg Config) (*Agent, error) {
	set, err := cfg.Definitions.Parse(cfg.Node, cfg.Scripts)
	if err != nil {
		return nil, err
	}
	if cfg.SideFS == nil {
		cfg.SideFS = vfs.OS{}
	}
	if cfg.FS == nil {
		cfg.FS = vfs.OS{}
	}
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	a := &Agent{cfg: cfg, wake: signal(), replaced: signal(), saveWake: signal(), sideWake: signal()}
	a.mu.services, a.mu.checks, a.mu.changed, a.mu.progress = map[string]*service{}, map[string]*check{}, make(chan struct{}), make(chan struct{})
	a.mu.pending, a.mu.unsaved, a.mu.onSide = map[key]*record{}, map[string]*unsaved{}, map[string]bool{}
	a.mu.serviceIDs, a.mu.named, a.mu.checkIDs, a.mu.checksOf = index{}, index{}, index{}, index{}
	a.mu.aliases, a.mu.charges.byClient = map[aliasTarget]*aliasGroup{}, map[budget.Client]int64{}
	a.mu.unverified = map[string]*unverified{}
	a.mu.passive = cfg.Passive
	files, err := a.readFiles()
	if err != nil {
		return nil, err
	}
	side := a.readSideAtStart()

	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.mu.Lock()
	defer a.mu.Unlock()
	a.loadLocked(files, side)
	a.defineLocked(&set)
	a.wg.Go(a.run)
	a.wg.Go(a.save)
	if cfg.Generation != nil {
		a.wg.Go(a.watch)
	}
	if cfg.ACLs != nil {
		a.wg.Go(a.audit)
	}
	if cfg.SideFile != "" {
		go a.saveToSide(side)
	}
	return a, nil
}

// Close stops the checks and writes the remaining changes to disk. It returns when that is done, or ctx is. The catalog
// keeps its entries.
func (a *Agent) Close(ctx context.Context) (err error) {
	a.cancel()
	stopped := make(chan struct{}) // closed when the goroutines have exited
	go func() { a.wg.Wait(); close(stopped) }()
	select {
	case <-stopped:
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refundAllLocked()
	for _, c := range a.mu.checks {
		c.endDeferral()
	}
	for _, u := range a.mu.unsaved {
		err = cmp.Or(err, u.err, ctx.Err())
	}
	return err
}

// NodeMeta returns the node's metadata from its configuration.
func (a *Agent) NodeMeta() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.mu.meta)
}

// Report adds keys to the node's metadata in the catalog, and removes those of the previous report. It does not block.
func (a *Agent) Report(meta map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if maps.Equal(a.mu.reported, meta) {
		return
	}
	a.mu.reported = maps.Clone(meta)
	a.mu.clock++
	a.markLocked(nodeKey, "", true, true)
}

// catalogMetaLocked returns the metadata that the node writes to the catalog.
func (a *Agent) catalogMetaLocked() map[string]string {
	all := map[string]string{}
	maps.Copy(all, a.mu.meta)
	maps.Copy(all, a.mu.reported)
	return all
}

func (a *Agent) healthLocked(c *check) api.HealthCheck {
	h := c.def.Health()
	h.Node, h.Status, h.Output = a.cfg.Node, c.status, c.output
	if _, ok := MaintenanceOf(h.CheckID); ok && h.Type == "" {
		h.Type = Maintenance
	}
	if s, ok := a.mu.services[c.def.ServiceID]; ok {
		h.ServiceName = s.def.Service
		if tags := s.current().Tags; len(tags) > 0 {
			h.ServiceTags = slices.Clip(tags) // shared, because a service may have thousands of both tags and checks
		}
	}
	return h
}

// notify signals a channel of depth 1 without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// broadcast closes a channel and replaces it.
func broadcast(c *chan struct{}) {
	close(*c)
	*c = make(chan struct{})
}
