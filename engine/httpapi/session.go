// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	defaultLockDelay = 15 * time.Second
	minSessionTTL    = 10 * time.Second
	maxSessionTTL    = 24 * time.Hour
	maxSessionBody   = 32 << 10
)

// sessionRequest is the body of /v1/session/create. As usual for encoding/json, field names are case-insensitive.
type sessionRequest struct {
	Name, Node, Behavior, TTL string
	LockDelay                 any
	Checks, NodeChecks        []string
	ServiceChecks             []api.ServiceCheck
	inScope
}

func (h *handler) createSession(w http.ResponseWriter, r *http.Request, p *params) error {
	body, err := readBody(w, r, maxSessionBody)
	if err != nil {
		return err
	}
	var req sessionRequest
	if len(body) > 0 {
		if err := json.Unmarshal(body, &req); err != nil { // Consul ignores unknown fields of a session too
			return badRequest("Request decode failed: %v", err)
		}
	}
	if err := req.validate(); err != nil {
		return err
	}
	if err := p.selectPartition(req.Partition); err != nil {
		return err
	}
	if req.Node == "" {
		req.Node = h.originNode(r)
	}
	s, err := h.session(r.Context(), &req, p.partition)
	if err != nil {
		return err
	}
	s.ID = newID(r.Context())
	cmd := kv.NewSession(&s)
	if err := cmd.Validate(); err != nil {
		return err
	}
	res, err := h.data.Apply(r.Context(), p.partition, cmd)
	if err == nil {
		err = resultError(res)
	}
	if err != nil {
		return err
	}
	return writeJSON(w, map[string]string{"ID": s.ID}, p.pretty)
}

// session validates a request and builds the session, with Consul's defaults and error messages.
func (h *handler) session(ctx context.Context, req *sessionRequest, partition string) (kv.Session, error) {
	fail := func(format string, args ...any) (kv.Session, error) {
		return kv.Session{}, &statusError{http.StatusInternalServerError, fmt.Sprintf(format, args...)}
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
		return kv.Session{}, badRequest("Request decode failed: %v", err)
	}
	if req.TTL != "" {
		if s.TTLValue, err = time.ParseDuration(req.TTL); err != nil {
			return fail("Session TTL '%s' invalid: %v", req.TTL, err)
		}
		if s.TTLValue != 0 && (s.TTLValue < h.times.SessionTTLMin || s.TTLValue > maxSessionTTL) {
			return fail("Invalid Session TTL '%d', must be between [%v=24h0m0s]", s.TTLValue, h.times.SessionTTLMin)
		}
	}
	if req.NodeChecks == nil {
		if s.NodeChecks = req.Checks; req.Checks == nil {
			s.NodeChecks = []string{SerfHealth}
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
	s.Node = cmp.Or(s.Node, h.backend.Stores().Node)
	// The state machine decides whether the checks are passing. Their existence is verified here, because a partition
	// at an older level accepts any name.
	others := slices.DeleteFunc(slices.Concat(s.NodeChecks, s.ServiceChecks), func(id string) bool { return id == SerfHealth })
	there, err := h.isServer(partition, s.Node)
	if err != nil || there && len(others) == 0 {
		return s, err
	}
	var known []api.HealthCheck
	if h.data.cataloger != nil {
		all, _, err := h.data.cataloger.Catalog(ctx, partition, Default)
		if err != nil {
			return kv.Session{}, err
		}
		_, registered := all.Node(s.Node)
		there, known = there || registered, all.ChecksOf(s.Node)
	}
	hint := ""
	if partition != "default" {
		hint = fmt.Sprintf(` in partition %q: agents register in partition "default" only. Create the session there, or use /v1/catalog/register?partition=%s first`, partition, partition)
	}
	if !there {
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
func (h *handler) isServer(partition, node string) (bool, error) {
	if node == h.backend.Stores().Node {
		return true, nil
	}
	c, err := h.backend.RaftConfiguration(partition)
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

var errMissingSession = badRequest("Missing session")

func (h *handler) destroySession(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return errMissingSession
	}
	cmd := kv.Command{Op: kv.OpEndSession, Key: p.rest}
	if err := cmd.Validate(); err != nil {
		return err
	}
	if _, err := h.data.Apply(r.Context(), p.partition, cmd); err != nil {
		return err
	}
	return writeJSON(w, true, p.pretty)
}

func (h *handler) renewSession(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return errMissingSession
	}
	s, err := h.data.RenewSession(r.Context(), p.partition, p.rest)
	if errors.Is(err, ErrNoSession) {
		return &statusError{http.StatusNotFound, fmt.Sprintf("Session id '%s' not found", p.rest)}
	}
	if err != nil {
		return err
	}
	return writeJSON(w, []api.Session{sessionOf(&s)}, p.pretty)
}

func (h *handler) sessionInfo(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return errMissingSession
	}
	return h.sessions(w, r, p, kv.Query{Kind: kv.QuerySession, Key: p.rest})
}

func (h *handler) sessionsOfNode(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return badRequest("Missing node name")
	}
	return h.sessions(w, r, p, kv.Query{Kind: kv.QuerySessions, Key: p.rest})
}

func (h *handler) allSessions(w http.ResponseWriter, r *http.Request, p *params) error {
	return h.sessions(w, r, p, kv.Query{Kind: kv.QuerySessions})
}

func (h *handler) sessions(w http.ResponseWriter, r *http.Request, p *params, q kv.Query) error {
	a, err := h.read(w, r, q, p)
	if err != nil {
		return err
	}
	all := make([]api.Session, 0, len(a.Entries))
	for i := range a.Entries {
		s, err := kv.SessionOf(&a.Entries[i])
		if err != nil {
			return err
		}
		all = append(all, sessionOf(&s))
	}
	return writeJSON(w, all, p.pretty)
}

func sessionOf(s *kv.Session) api.Session {
	out := api.Session{
		ID: s.ID, Name: s.Name, Node: s.Node, LockDelay: s.LockDelay, Behavior: "release", TTL: s.TTL,
		NodeChecks: s.NodeChecks, CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
	if s.Delete {
		out.Behavior = "delete"
	}
	for _, id := range s.ServiceChecks {
		out.ServiceChecks = append(out.ServiceChecks, api.ServiceCheck{ID: id})
	}
	if out.NodeChecks == nil {
		out.NodeChecks = []string{}
	}
	return out
}
