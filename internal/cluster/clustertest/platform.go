// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clustertest

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Platform is an in-memory platform. A node without an entry in Agents is unreachable.
type Platform struct {
	platform.Platform // nil: methods that are not overridden panic
	Name, ID          string
	Exists            bool
	Owner             *platform.Ownership
	Agents            map[string]*Agent
	clients           map[string]*agentapi.Client
	Machines          map[string]platform.Machine
	Requested         platform.Cluster // the last argument of Preflight or Ensure
}

// Observe implements platform.Platform.
func (p *Platform) Observe(context.Context) (map[string]platform.Machine, error) {
	return p.Machines, nil
}

// Preflight implements platform.Platform.
func (p *Platform) Preflight(_ context.Context, c platform.Cluster) error {
	p.Requested = c
	return nil
}

// Ensure implements platform.Platform.
func (p *Platform) Ensure(_ context.Context, c platform.Cluster, _ func(string)) (map[string]platform.Machine, error) {
	p.Requested = c
	return p.Machines, nil
}

// Adopt implements platform.Platform.
func (p *Platform) Adopt(context.Context) (name, id string, ok bool, err error) {
	return p.Name, p.ID, p.Exists, nil
}

// Ownership implements platform.Platform.
func (p *Platform) Ownership(context.Context, string) (*platform.Ownership, error) {
	return p.Owner, nil
}

// Agent is a fake agent whose status a test controls. Methods that it does not implement panic.
type Agent struct {
	agentapi.Backend
	mu          sync.Mutex
	State       agentapi.Status
	PKIRequests int // number of calls of PKI
	Lost        bool
	Put         *agentapi.Spec // the latest spec, excluding dry runs
	// Due are more operations that every dry run lists.
	Due []agentapi.Operation
	// Rejection, if set, is the result of every dry run.
	Rejection error
	// OnSpec, if set, is called with each spec, excluding dry runs.
	OnSpec func(*agentapi.Spec)
	// OtherCAs is the response to certificates of an external CA, and Certified is set once they are installed.
	OtherCAs, Certified bool
	// Applying is the apply in progress, and heard is the time of its last heartbeat.
	Applying agentapi.Applying
	heard    time.Time
	// OnApply, if set, is called before each request for the lease is handled.
	OnApply func(agentapi.Apply)
}

// Apply implements agentapi.Applies.
func (a *Agent) Apply(_ context.Context, c agentapi.Apply) (agentapi.Applying, error) {
	if a.OnApply != nil {
		a.OnApply(c)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next, heard := a.Applying.Next(time.Since(a.heard), c)
	if a.Applying = next; heard {
		a.heard = time.Now()
	}
	return next, nil
}

// PutSpec implements agentapi.Backend.
func (a *Agent) PutSpec(_ context.Context, s *agentapi.Spec, _ agentapi.Secrets, dryRun bool) (agentapi.SpecResult, error) {
	if !dryRun {
		a.Set(func(*agentapi.Status) { a.Put = s })
		if a.OnSpec != nil {
			a.OnSpec(s)
		}
		return agentapi.SpecResult{}, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	ops := append([]agentapi.Operation{{Part: agentapi.PartDisks, Lost: a.Lost}}, a.Due...)
	return agentapi.SpecResult{DryRun: true, Operations: ops}, a.Rejection
}

// Pending implements agentapi.Backend.
func (a *Agent) Pending(context.Context) (agentapi.Pending, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return agentapi.Pending{Operations: a.Due}, nil
}

// PKI implements agentapi.Backend.
func (a *Agent) PKI(context.Context) (agentapi.PKI, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.PKIRequests++
	return agentapi.PKI{}, &problem.Cause{What: "no certificates here"}
}

// SetExternalCertificates implements agentapi.ExternalCA.
func (a *Agent) SetExternalCertificates(_ context.Context, e agentapi.ExternalCertificates) (agentapi.ExternalResult, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.Certified = a.Certified || e.Stage == agentapi.ExternalComplete
	return agentapi.ExternalResult{OtherCAs: a.OtherCAs}, nil
}

// Status implements agentapi.Backend.
func (a *Agent) Status(context.Context) agentapi.Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.State
}

// Set modifies the agent's status under its lock.
func (a *Agent) Set(change func(*agentapi.Status)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.State)
}

// Serve serves the agents over in-process pipes until the test finishes.
func (p *Platform) Serve(t *testing.T) {
	t.Helper()
	p.clients = map[string]*agentapi.Client{}
	for name, a := range p.Agents {
		l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
		server := &http.Server{Handler: agentapi.Handler(a)} // it serves only an in-process pipe
		var wg sync.WaitGroup
		wg.Go(func() { _ = server.Serve(l) }) // returns an error when closed
		t.Cleanup(func() {
			_ = server.Close() // no data can be lost
			wg.Wait()
		})
		p.clients[name] = agentapi.NewClientWithDialer(l.dial)
	}
}

// Node implements platform.Platform.
func (p *Platform) Node(name string) platform.Communicator { return fakeNode{p.clients[name]} }

type fakeNode struct{ client *agentapi.Client }

func (n fakeNode) Agent() *agentapi.Client {
	if n.client != nil {
		return n.client
	}
	return agentapi.NewClientWithDialer(func(context.Context) (net.Conn, error) { return nil, net.ErrClosed })
}

func (fakeNode) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, net.ErrClosed
}

// pipeListener accepts in-memory pipes, so that tests can use synctest's virtual time.
type pipeListener struct {
	conns  chan net.Conn // from dial to Accept, unbuffered; never closed
	closed chan struct{} // closed by Close
	once   sync.Once
}

func (l *pipeListener) dial(ctx context.Context) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case l.conns <- there:
		return here, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }
