// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package readonly serves a node to observers (see package observer). It serves what a refresh reads from the agent and the
// engine, and refuses everything else, so a new route of either is closed to observers until it is listed here.
//
// Responses contain no values of keys, no token secrets, no credentials of auth methods, and neither the contents nor the
// output of provisioning steps. Dry runs are refused, because they compare a caller's spec with files that only root can read.
package readonly

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Node is the agent as observers use it. It must be safe for concurrent use.
type Node interface {
	Status(ctx context.Context) agentapi.Status
	Pending(ctx context.Context) (agentapi.Pending, error)
	// CAs returns the certificates of the trusted CAs.
	CAs(ctx context.Context) (agentapi.PKIBundle, error)
	Claim() (observer.Claim, error)
	// Engine returns the address of the engine's plain HTTP API, and a token with all permissions there. It fails
	// unless the node's own engine is running.
	Engine(ctx context.Context) (address, token string, err error)
}

type handler struct {
	node   Node
	engine *http.Client
	// inspecting is a one-token semaphore, and is never closed. Node.Pending excludes changes of the node, so an apply must
	// not have to queue behind many observers.
	inspecting chan struct{}
}

// Handler returns the observers' API.
func Handler(node Node) http.Handler {
	return &handler{node: node, inspecting: make(chan struct{}, 1), engine: &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		refuse(w, r)
		return
	}
	switch r.URL.Path {
	case "/v1/status":
		respond(w, redactStatus(h.node.Status(r.Context())), nil)
	case "/v1/pending":
		p, err := h.pending(r.Context())
		respond(w, p, err)
	case "/v1/pki/cas":
		b, err := h.node.CAs(r.Context())
		b.Sealed = nil
		respond(w, b, err)
	case observer.ClaimPath:
		c, err := h.node.Claim()
		respond(w, c, err)
	default:
		h.serveEngine(w, r)
	}
}

func (h *handler) pending(ctx context.Context) (agentapi.Pending, error) {
	select {
	case h.inspecting <- struct{}{}:
		defer func() { <-h.inspecting }()
	case <-ctx.Done():
		return agentapi.Pending{}, ctx.Err()
	}
	p, err := h.node.Pending(ctx)
	p.Problems = redactProblems(p.Problems)
	return p, err
}

func redactStatus(st agentapi.Status) agentapi.Status {
	st.Spec, st.Problems, st.Provision = st.Spec.Redacted(), redactProblems(st.Problems), slices.Clone(st.Provision)
	for i := range st.Provision {
		st.Provision[i].Hash = "" // it depends on the step's secrets
	}
	return st
}

func redactProblems(all []agentapi.Problem) []agentapi.Problem {
	all = slices.Clone(all)
	for i := range all {
		if all[i].Sensitive {
			all[i].Why = "the cause is not shown to observers"
		}
	}
	return all
}

func refuse(w http.ResponseWriter, r *http.Request) {
	write(w, http.StatusForbidden, &problem.Cause{What: fmt.Sprintf("%s %s is refused", r.Method, r.URL.Path),
		Why: "a key in observer_keys can neither change a node nor read its secrets", Next: "Use an operator's credentials, without read_only."})
}

func respond(w http.ResponseWriter, v any, err error) {
	e, known := errors.AsType[*problem.Cause](err)
	switch {
	case err == nil:
		write(w, http.StatusOK, v)
	case known:
		write(w, http.StatusUnprocessableEntity, &problem.Cause{What: e.What, Why: e.Problem().Why, Next: e.Next, Field: e.Field})
	default:
		write(w, http.StatusInternalServerError, &problem.Cause{What: "the agent failed", Why: err.Error(), Next: "See the agent's log."})
	}
}

func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}
