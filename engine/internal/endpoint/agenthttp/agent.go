// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agenthttp serves a node's local state and gossip data: /v1/agent, /v1/event, /v1/coordinate and
// /debug/pprof.
package agenthttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Backend is the part of a node that the endpoints use.
type Backend interface {
	blocking.MemberLister
	Stores() api.NodeStores

	// Host returns the response of /v1/agent/host. It does not access any disk.
	Host() Host

	// Leave gives up every role that the cluster can spare and notifies the other nodes. The error describes what the
	// node had to keep.
	Leave(ctx context.Context) error
}

// Config configures the endpoints. wiring.Config describes the fields of the same names.
type Config struct {
	Backend             Backend
	Joiner              Joiner // nil on a server
	Mover               Mover  // likewise
	Others              *prepared.Others
	Cache               *memo.Cache
	Metrics, Prometheus http.Handler
	Addresses           Addresses
	GossipPort          string // ports.serf_lan, or empty
	Drainer             Drainer
	HostFindings        *HostFindings
	Diagnostics         Diagnoser
	Reload              func(context.Context) error
	Stop                func()
}

// Endpoints has the handlers of the package.
type Endpoints struct {
	node     *request.Node
	guard    *authz.Guard
	reader   *blocking.Reader
	cfg      Config
	monitors chan struct{} // one per client that reads the log; depth maxMonitors; never closed
}

// New returns the endpoints of a node.
func New(node *request.Node, guard *authz.Guard, reader *blocking.Reader, cfg Config) *Endpoints {
	return &Endpoints{node: node, guard: guard, reader: reader, cfg: cfg, monitors: make(chan struct{}, maxMonitors)}
}

// A Drainer takes a node out of a load balancer while it keeps serving.
type Drainer interface {
	// Drain starts or extends a drain, which expires after d. Zero cancels it.
	Drain(d time.Duration)
	// Draining reports whether a drain is active. It does not block.
	Draining() bool
}

// Drain serves /v1/agent/drain.
func (e *Endpoints) Drain(w http.ResponseWriter, r *http.Request, _ *request.Params) error {
	if e.cfg.Drainer == nil {
		return request.Error(http.StatusNotImplemented, "this node cannot be drained")
	}
	if r.Method == http.MethodDelete {
		e.cfg.Drainer.Drain(0)
		return nil
	}
	var body api.DrainRequest
	if err := request.ReadJSON(w, r, &body); err != nil {
		return err
	}
	d, err := time.ParseDuration(body.Duration)
	if err != nil || d <= 0 || d > api.MaxDrain {
		return request.BadRequest("Invalid duration %q: use a positive duration of at most 24h, such as 10m", body.Duration)
	}
	e.cfg.Drainer.Drain(d)
	return nil
}

// Token is PUT /v1/agent/token/KIND.
func (e *Endpoints) Token(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	id, err := e.guard.Identity(r.Context())
	switch {
	case err != nil:
		return err
	case id == nil:
		return authz.ErrACLsOff
	}
	kind, ok := acl.ParseTokenKind(p.Rest)
	if !ok {
		return request.Error(http.StatusNotFound, fmt.Sprintf(
			"Token %q is unknown: use default, dns, agent, agent_recovery, config_file_service_registration or replication", p.Rest))
	}
	var req struct{ Token string }
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	if !acl.WellFormed(req.Token) {
		return request.BadRequest("Invalid Token: %v", acl.ErrMalformed)
	}
	if req.Token == acl.HiddenSecret { // it would replace a token that works
		return request.BadRequest("Invalid Token: %v", authz.ErrHiddenSecret)
	}
	err = e.guard.Restrictions.ACL.SetToken(kind, req.Token)
	if errors.Is(err, acl.ErrDeclared) {
		return request.Error(http.StatusConflict, err.Error())
	}
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// Reload reloads the configuration, like SIGHUP, and reports the result.
func (e *Endpoints) Reload(w http.ResponseWriter, r *http.Request, _ *request.Params) error {
	if e.cfg.Reload == nil {
		return request.Error(http.StatusNotImplemented, "this node has no configuration to reload")
	}
	err := e.cfg.Reload(r.Context())
	restart, ok := errors.AsType[*api.RestartRequiredError](err)
	if !ok {
		return err
	}
	for _, key := range restart.Keys {
		w.Header().Add(api.RestartRequiredHeader, url.PathEscape(key))
	}
	return nil
}

var errDebugDisabled = request.Error(http.StatusNotFound, "profiles are disabled: set enable_debug = true, or enable ACLs and use a token with operator read permission")

// DebugProfile serves /debug/pprof/. As in Consul, it requires operator read permission if ACLs are enabled, and
// enable_debug otherwise. A recording ends when the client loses its permission.
func (e *Endpoints) DebugProfile(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if err := e.mayProfile(r.Context()); err != nil {
		return err
	}
	ctx, stop := e.guard.WhileAuthorized(r, e.mayProfile)
	defer stop()
	profiling.Serve(w, r.WithContext(ctx), p.Rest, e.node.Stopping)
	return nil
}

func (e *Endpoints) mayProfile(ctx context.Context) error {
	id, err := e.guard.Identity(ctx) // ACLs may have been enabled or disabled since the request was admitted
	switch {
	case err != nil:
		return err
	case id == nil && !e.guard.Restrictions.EnableDebug:
		return errDebugDisabled
	}
	return id.Check(aclrules.Operator, "", aclrules.Read)
}
