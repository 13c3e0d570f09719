// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Refusal is why the agent does not do what a client asks for, in Consul's words.
type Refusal struct {
	Text    string
	Unknown bool // there is no such service or check; else the request is at fault
}

// Error is Text.
func (r *Refusal) Error() string { return r.Text }

func refuse(format string, args ...any) error { return &Refusal{Text: fmt.Sprintf(format, args...)} }

func unknown(format string, args ...any) error {
	return &Refusal{Text: fmt.Sprintf(format, args...), Unknown: true}
}

func unknownService(id string) error {
	return unknown("Unknown service ID %q. Ensure that the service ID is passed, not the service name.", id)
}

func unknownCheck(id string) error {
	return unknown("Unknown check ID %q. Ensure that the check ID is passed, not the check name.", id)
}

// Catalog is the cluster's.
type Catalog interface {
	// Register writes a registration, unless the catalog has it already.
	Register(ctx context.Context, r api.CatalogRegistration) error
	// Deregister takes something out; what is not there is no error.
	Deregister(ctx context.Context, d api.CatalogDeregistration) error
	// Known are the IDs of the services and checks that the catalog has of this node. The error says why it cannot be
	// compared yet.
	Known(ctx context.Context) (services, checks []string, err error)
}

// Config is what an Agent needs.
type Config struct {
	Node    string
	Dir     string // its own, made when there is something to keep; empty for none
	Catalog Catalog
	// Generation, if set, returns a number that changes when the node's catalog entry is replaced, as by a restore. One goroutine
	// polls it, and it may block until there is a change.
	Generation func(context.Context) (uint64, error)
	Logger     hclog.Logger
	Probe      func(context.Context, *Definition) (status, output string) // nil: probe
	// TTLOnly refuses HTTP and TCP checks. Those in the files become critical, and are not run.
	TTLOnly bool
}

// Agent has the services and checks of one node. Safe for concurrent use.
type Agent struct {
	cfg      Config
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	saving   chan struct{} // held while a file is written; depth 1; never closed
	wake     chan struct{} // whoever changes something → run; depth 1; never closed
	replaced chan struct{} // watch → run; depth 1; never closed

	mu struct {
		sync.Mutex
		services map[string]api.NodeService
		checks   map[string]*check
		changed  chan struct{}               // closed by the next change
		dirty    map[string]bool             // IDs of services that the catalog may lack; empty for the node's own checks
		gone     []api.CatalogDeregistration // that it may still have
		unsaved  map[string]bool             // IDs of services whose file has an older status

		overQuota error // why the catalog refused a registration in the last round, or nil
	}
}

// check is one that runs. Guarded by Agent.mu but for def.
type check struct {
	def            Definition
	status, output string
	until          time.Time // a TTL ends
	critical       time.Time // since when; zero while it is not
	good, bad      int       // results in a row
	stop           context.CancelFunc
}

// Open reads the files and starts the checks in them.
func Open(cfg Config) (*Agent, error) {
	a := &Agent{cfg: cfg, saving: make(chan struct{}, 1), wake: make(chan struct{}, 1), replaced: make(chan struct{}, 1)}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	if a.cfg.Probe == nil {
		a.cfg.Probe = probe
	}
	if a.cfg.TTLOnly {
		a.cfg.Probe = func(context.Context, *Definition) (string, string) { return api.HealthCritical, probesForbidden }
	}
	a.mu.services, a.mu.checks, a.mu.changed, a.mu.dirty = map[string]api.NodeService{}, map[string]*check{}, make(chan struct{}), map[string]bool{}
	a.mu.unsaved = map[string]bool{}
	if err := a.load(); err != nil {
		return nil, err
	}
	a.wg.Go(a.run)
	if cfg.Generation != nil {
		a.wg.Go(a.watch)
	}
	return a, nil
}

// Close ends the checks, writes down how they are, and returns when that is done or ctx ends. The catalog keeps what it has.
func (a *Agent) Close(ctx context.Context) error {
	a.cancel()
	err := a.saveRest(ctx)
	ended := make(chan struct{}) // closed when all goroutines have ended
	go func() { a.wg.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
	}
	return err
}

// AddService registers a service with its checks, in the place of one with that ID. Other checks that the service had
// stay, unless they are to be replaced.
func (a *Agent) AddService(ctx context.Context, s api.NodeService, defs []Definition, replace bool, may Permit) error {
	s.ID = cmp.Or(s.ID, s.Service)
	invalid := a.validateService(&s)
	for i := range defs {
		d := &defs[i]
		d.ServiceID, d.CheckID = s.ID, CheckID(s.ID, defs, i)
		d.Name = cmp.Or(d.Name, fmt.Sprintf("Service '%s' check", s.Service))
		invalid = cmp.Or(invalid, a.admit(d))
	}
	a.mu.Lock()
	if err := cmp.Or(a.permitLocked(may), invalid, a.admitLocked(s.ID, defs...)); err != nil {
		a.mu.Unlock()
		return err
	}
	a.mu.services[s.ID] = s
	for id, c := range a.mu.checks {
		if replace && c.def.ServiceID == s.ID && !slices.ContainsFunc(defs, func(d Definition) bool { return d.CheckID == id }) {
			a.dropLocked(id)
		}
	}
	for i := range defs {
		a.startLocked(defs[i], "", "")
	}
	a.touchLocked(s.ID)
	a.mu.Unlock()
	return a.save(ctx, s.ID)
}

const probesForbidden = `this server runs no HTTP or TCP checks (limits.server_checks = "ttl"): use a TTL check, or register with a client node`

// admit validates a new check.
func (a *Agent) admit(d *Definition) error {
	if a.cfg.TTLOnly && (d.HTTP != "" || d.TCP != "") {
		return refuse("Invalid check: %s", probesForbidden)
	}
	if err := d.validate(); err != nil {
		return err
	}
	h := d.health()
	h.Node = a.cfg.Node
	if _, err := kv.CheckOp(kv.VerbSetCheck, h, 0); err != nil {
		return refuse("Invalid check: %v", err)
	}
	return nil
}

// validateService refuses a service that the catalog would never accept.
func (a *Agent) validateService(s *api.NodeService) error {
	if s.Service == "" {
		return refuse("Missing service name")
	}
	if _, err := kv.ServiceOp(kv.VerbSetService, a.cfg.Node, *s, 0); err != nil {
		return refuse("Invalid service: %v", err)
	}
	return nil
}

// RemoveService takes a service out, with its checks.
func (a *Agent) RemoveService(ctx context.Context, id string, may Permit) error {
	a.mu.Lock()
	if err := cmp.Or(a.permitLocked(may), a.requireServiceLocked(id)); err != nil {
		a.mu.Unlock()
		return err
	}
	for check, c := range a.mu.checks {
		if c.def.ServiceID == id {
			c.stop()
			delete(a.mu.checks, check)
		}
	}
	delete(a.mu.services, id)
	a.mu.gone = append(a.mu.gone, api.CatalogDeregistration{Node: a.cfg.Node, ServiceID: id})
	a.touchLocked("")
	a.mu.Unlock()
	return a.save(ctx, id)
}

func (a *Agent) requireServiceLocked(id string) error {
	if _, ok := a.mu.services[id]; !ok {
		return unknownService(id)
	}
	return nil
}

// AddCheck registers a check of the node, or of the service that it names.
func (a *Agent) AddCheck(ctx context.Context, d Definition, may Permit) error {
	d.CheckID = cmp.Or(d.CheckID, d.Name)
	invalid := a.admit(&d)
	a.mu.Lock()
	if _, ok := a.mu.services[d.ServiceID]; d.ServiceID != "" && !ok {
		invalid = cmp.Or(invalid, unknown("ServiceID %q does not exist", d.ServiceID))
	}
	if err := cmp.Or(a.permitLocked(may), invalid, a.admitLocked(d.ServiceID, d)); err != nil {
		a.mu.Unlock()
		return err
	}
	a.startLocked(d, "", "")
	a.touchLocked(d.ServiceID)
	a.mu.Unlock()
	return a.save(ctx, d.ServiceID)
}

// RemoveCheck takes a check out.
func (a *Agent) RemoveCheck(ctx context.Context, id string, may Permit) error {
	a.mu.Lock()
	c := a.mu.checks[id]
	if err := a.permitLocked(may); err != nil || c == nil {
		a.mu.Unlock()
		return cmp.Or(err, unknownCheck(id))
	}
	a.dropLocked(id)
	a.touchLocked(c.def.ServiceID)
	a.mu.Unlock()
	return a.save(ctx, c.def.ServiceID)
}

// Update has a TTL check say how it is, for its TTL.
func (a *Agent) Update(id, status, output string, may Permit) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.mu.checks[id]
	switch err := a.permitLocked(may); {
	case err != nil:
		return err
	case !slices.Contains([]string{api.HealthPassing, api.HealthWarning, api.HealthCritical}, status):
		return refuse("Invalid check status: '%s'", status)
	case c == nil:
		return unknownCheck(id)
	case c.def.TTL == 0:
		return refuse("CheckID %q does not have associated TTL", id)
	}
	c.until = time.Now().Add(time.Duration(c.def.TTL))
	a.setLocked(c, status, output)
	return nil
}

// dropLocked ends a check, which the catalog is to lose.
func (a *Agent) dropLocked(id string) {
	a.mu.checks[id].stop()
	delete(a.mu.checks, id)
	a.mu.gone = append(a.mu.gone, api.CatalogDeregistration{Node: a.cfg.Node, CheckID: id})
}

// startLocked starts a check, in the place of one with that ID, whose status it keeps. A status that is not empty is
// what the file says.
func (a *Agent) startLocked(d Definition, status, output string) {
	if old := a.mu.checks[d.CheckID]; old != nil {
		old.stop()
		if old.def.ServiceID == d.ServiceID {
			status, output = cmp.Or(d.Status, old.status), old.output
		}
	}
	c := &check{def: d, status: cmp.Or(status, d.Status, api.HealthCritical), output: output}
	if c.status == api.HealthCritical {
		c.critical = time.Now()
	}
	ctx, stop := context.WithCancel(a.ctx)
	c.stop = stop
	a.mu.checks[d.CheckID] = c
	switch {
	case d.TTL > 0:
		c.until = time.Now().Add(time.Duration(d.TTL))
		a.wg.Go(func() { a.expire(ctx, c) })
	case d.Interval > 0:
		a.wg.Go(func() { a.repeat(ctx, c) })
	}
}

// setLocked takes in how a check is.
func (a *Agent) setLocked(c *check, status, output string) {
	if len(output) > maxOutput {
		output = strings.Clone(output[:maxOutput]) // a substring would retain all of it
	}
	was := c.status
	c.status, c.output = status, output
	if status != api.HealthCritical {
		c.critical = time.Time{}
	} else if c.critical.IsZero() {
		c.critical = time.Now()
	}
	if was != status {
		a.mu.unsaved[c.def.ServiceID] = true
		a.touchLocked(c.def.ServiceID)
	}
}

// touchLocked has the catalog hear of a service, and whoever waits.
func (a *Agent) touchLocked(service string) {
	a.mu.dirty[service] = true
	close(a.mu.changed)
	a.mu.changed = make(chan struct{})
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Services are the node's, by ID. changed is closed when any of what the agent has changes.
func (a *Agent) Services() (all map[string]api.NodeService, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.mu.services), a.mu.changed
}

// Checks are the node's, and those of its services, by ID.
func (a *Agent) Checks() map[string]api.HealthCheck {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make(map[string]api.HealthCheck, len(a.mu.checks))
	for id, c := range a.mu.checks {
		all[id] = a.healthLocked(c)
	}
	return all
}

func (a *Agent) healthLocked(c *check) api.HealthCheck {
	h := c.def.health()
	h.Node, h.Status, h.Output = a.cfg.Node, c.status, c.output
	if s, ok := a.mu.services[c.def.ServiceID]; ok {
		h.ServiceName, h.ServiceTags = s.Service, append([]string{}, s.Tags...)
	}
	return h
}
