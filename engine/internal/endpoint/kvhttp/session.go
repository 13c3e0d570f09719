// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	defaultLockDelay = 15 * time.Second
	maxSessionTTL    = 24 * time.Hour
	maxSessionBody   = 32 << 10
)

// sessionRequest is the body of /v1/session/create. As usual for encoding/json, field names are case-insensitive.
type sessionRequest struct {
	Name, Node, Behavior, TTL string
	LockDelay                 any
	Checks, NodeChecks        []string
	ServiceChecks             []api.ServiceCheck
	request.Scope
}

func (e *Endpoints) CreateSession(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	body, err := request.ReadBody(w, r, maxSessionBody)
	if err != nil {
		return err
	}
	var req sessionRequest
	if len(body) > 0 {
		if err := cpugate.Decode(r.Context(), len(body), func() error { return json.Unmarshal(body, &req) }); err != nil { // Consul ignores unknown fields of a session too
			return request.BadRequest("Request decode failed: %v", err)
		}
	}
	if err := req.CheckRequest(); err != nil {
		return err
	}
	if err := p.SelectPartition(req.Partition); err != nil {
		return err
	}
	if req.Node == "" {
		req.Node = e.node.OriginNode(r)
	}
	s, err := e.session(r.Context(), &req, p.Partition)
	if err != nil {
		return err
	}
	s.ID = request.NewID(r.Context())
	cmd := kv.NewSession(&s)
	if err := cmd.Validate(); err != nil {
		return err
	}
	if err := request.ResultError(e.guard.Apply(r.Context(), p.Partition, cmd)); err != nil {
		return err
	}
	return request.WriteJSON(w, map[string]string{"ID": s.ID}, p.Pretty)
}

// session validates a request and builds the session, with Consul's defaults and error messages.
func (e *Endpoints) session(ctx context.Context, req *sessionRequest, partition string) (kv.Session, error) {
	fail := func(format string, args ...any) (kv.Session, error) {
		return kv.Session{}, request.Error(http.StatusInternalServerError, fmt.Sprintf(format, args...))
	}
	s := kv.Session{Name: req.Name, Node: req.Node, TTL: req.TTL, NodeChecks: req.NodeChecks}
	switch req.Behavior {
	case "", "release":
	case "delete":
		s.Delete = true
	default:
		return fail("Invalid Behavior setting '%s'", req.Behavior)
	}
	var err error
	if s.LockDelay, err = lockDelay(req.LockDelay); err != nil {
		return kv.Session{}, request.BadRequest("Request decode failed: %v", err)
	}
	if req.TTL != "" {
		if s.TTLValue, err = time.ParseDuration(req.TTL); err != nil {
			return fail("Session TTL '%s' invalid: %v", req.TTL, err)
		}
		if s.TTLValue != 0 && (s.TTLValue < e.node.Times.SessionTTLMin || s.TTLValue > maxSessionTTL) {
			return fail("Invalid Session TTL '%d', must be between [%v=24h0m0s]", s.TTLValue, e.node.Times.SessionTTLMin)
		}
	}
	if req.NodeChecks == nil {
		if s.NodeChecks = req.Checks; req.Checks == nil {
			s.NodeChecks = []string{contract.SerfHealth}
		}
	}
	for _, id := range req.Checks { // as in Consul, the deprecated field also counts next to its successor
		if !slices.Contains(s.NodeChecks, id) {
			s.NodeChecks = append(s.NodeChecks, id)
		}
	}
	for _, c := range req.ServiceChecks {
		s.ServiceChecks = append(s.ServiceChecks, c.ID)
	}
	s.Node = cmp.Or(s.Node, e.node.Name())
	// The state machine decides whether the checks are passing. Their existence is verified here, so that the
	// error names the missing one.
	others := slices.DeleteFunc(slices.Concat(s.NodeChecks, s.ServiceChecks), func(id string) bool { return id == contract.SerfHealth })
	there, err := e.isServer(partition, s.Node)
	if err != nil || there && len(others) == 0 {
		return s, err
	}
	registered, known, err := e.guard.SessionNode(ctx, partition, s.Node)
	if err != nil {
		return kv.Session{}, err
	}
	hint := ""
	if partition != "default" {
		hint = fmt.Sprintf(` in partition %q: agents register in partition "default" only. Create the session there, or use /v1/catalog/register?partition=%s first`, partition, partition)
	}
	if !there && !registered {
		return fail("Missing node registration%s", hint)
	}
	for _, id := range others {
		if !slices.ContainsFunc(known, func(c api.HealthCheck) bool { return strings.EqualFold(c.CheckID, id) }) {
			return fail("Missing check '%s' registration%s", id, hint)
		}
	}
	return s, nil
}

// isServer reports whether node is this node or a server of the partition.
func (e *Endpoints) isServer(partition, node string) (bool, error) {
	if node == e.node.Name() {
		return true, nil
	}
	c, err := e.backend.RaftConfiguration(partition)
	return slices.ContainsFunc(c.Servers, func(r api.RaftServer) bool { return r.Node == node }), err
}

// lockDelay parses a duration string such as "15s", or a number. A number below 1000 is in seconds, and any other in
// nanoseconds.
func lockDelay(v any) (time.Duration, error) {
	d := defaultLockDelay
	switch v := v.(type) {
	case nil:
	case string:
		var err error
		if d, err = time.ParseDuration(v); err != nil {
			return 0, err
		}
	case float64:
		if d = time.Duration(v); v < 1000 {
			d = time.Duration(v * float64(time.Second))
		}
	default:
		return 0, fmt.Errorf("LockDelay is %v, which is not a duration", v)
	}
	if d < 0 {
		return 0, errors.New("LockDelay must not be negative")
	}
	return min(d, kv.MaxLockDelay), nil
}

var errMissingSession = request.BadRequest("Missing session")

func (e *Endpoints) DestroySession(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return errMissingSession
	}
	cmd := kv.Command{Op: kv.OpEndSession, Key: p.Rest}
	if err := cmd.Validate(); err != nil {
		return err
	}
	if _, err := e.guard.Apply(r.Context(), p.Partition, cmd); err != nil {
		return err
	}
	return request.WriteJSON(w, true, p.Pretty)
}

func (e *Endpoints) RenewSession(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return errMissingSession
	}
	s, err := e.guard.RenewSession(r.Context(), p.Partition, p.Rest)
	if errors.Is(err, contract.ErrNoSession) {
		return request.Error(http.StatusNotFound, fmt.Sprintf("Session id '%s' not found", p.Rest))
	}
	if err != nil {
		return err
	}
	return request.WriteJSON(w, []api.Session{request.SessionOf(&s)}, p.Pretty)
}

func (e *Endpoints) SessionInfo(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return errMissingSession
	}
	a, err := e.reader.Read(w, r, p, kv.Query{Kind: kv.QuerySession, Key: p.Rest})
	if err != nil {
		return err
	}
	all := make([]api.Session, 0, len(a.Entries))
	for i := range a.Entries {
		s, err := kv.SessionOf(&a.Entries[i])
		if err != nil {
			return err
		}
		all = append(all, request.SessionOf(&s))
	}
	return request.WriteJSON(w, all, p.Pretty)
}
