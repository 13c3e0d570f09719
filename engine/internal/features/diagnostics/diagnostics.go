// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package diagnostics collects a node's part of a support bundle, and lets a server fetch that of any other node.
//
// The node that has the data redacts it. A server authorizes the request and calls the other node with its own certificate, so
// the caller's token never reaches a client node. Nothing here needs a leader or a disk.
package diagnostics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redact"
)

// maxFetches limits the responses of other nodes that a server holds.
const maxFetches = 8

var route = peernet.Route{Kind: peernet.KindDiagnostics}

var (
	errStarting  = errors.New("the node is still starting")
	errNotMember = errors.New("the caller is not one of the cluster's servers")
)

// Source is what a Service needs from its node. Its functions must not use a disk.
type Source struct {
	Status func() api.NodeStores
	// Address returns the server port of a node, or the empty string. It is nil on a client node.
	Address func(node string) string
	// IsServer reports whether a caller is one of the cluster's servers. A server certificate does not prove that: a removed server
	// has one. The caller's address is only its claim.
	IsServer func(ctx context.Context, caller peernet.Peer) bool
}

// Config configures a Service.
type Config struct {
	Node string
	// Log is recorded if it is an hclog.InterceptLogger.
	Log hclog.Logger
	// Metrics returns the handler of the text format of Prometheus.
	Metrics func() http.Handler
	Mux     *peernet.Mux
}

// A Service keeps a node's recent log, and serves its diagnostics. It has no goroutines.
type Service struct {
	cfg        Config
	recent     *recentLog
	source     atomic.Pointer[Source]
	collecting chan struct{} // full during a collection, which takes CPU time and waits for the metrics; depth 1; never closed
	fetches    chan struct{} // one per call to another node; depth maxFetches; never closed
	stop       func()
}

// New starts to record the log.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, recent: newRecentLog(), collecting: make(chan struct{}, 1), fetches: make(chan struct{}, maxFetches), stop: func() {}}
	if log, ok := cfg.Log.(hclog.InterceptLogger); ok {
		log.RegisterSink(s.recent)
		s.stop = sync.OnceFunc(func() { log.DeregisterSink(s.recent) })
	}
	return s
}

// Serve makes the diagnostics available, also to servers. A later call replaces the source.
func (s *Service) Serve(source Source) {
	s.source.Store(&source)
	s.cfg.Mux.HandleCallsFrom(route, s.answer)
}

// answer serves a call, whose request is the caller's server port.
func (s *Service) answer(ctx context.Context, from string, request []byte) ([]byte, error) {
	if !s.source.Load().IsServer(ctx, peernet.Peer{ID: from, Addr: string(request)}) {
		return nil, errNotMember
	}
	d, err := s.collect()
	if err != nil {
		return nil, err
	}
	return json.Marshal(d)
}

// Close stops recording the log.
func (s *Service) Close() { s.stop() }

// Of returns the diagnostics of the named node. found is false if that node is not known.
func (s *Service) Of(ctx context.Context, node string) (d api.Diagnostics, found bool, err error) {
	if node == s.cfg.Node {
		d, err = s.collect()
		return d, true, err
	}
	source := s.source.Load()
	if source == nil || source.Address == nil {
		return d, false, nil
	}
	address := source.Address(node)
	if address == "" {
		return d, false, nil
	}
	d, err = s.fetch(ctx, peernet.Peer{ID: node, Addr: address}, source.Address(s.cfg.Node))
	return d, true, err
}

func (s *Service) fetch(ctx context.Context, from peernet.Peer, ownAddress string) (d api.Diagnostics, err error) {
	select {
	case s.fetches <- struct{}{}:
		defer func() { <-s.fetches }()
	case <-ctx.Done():
		return d, ctx.Err()
	}
	response, err := s.cfg.Mux.Call(ctx, from, route, []byte(ownAddress))
	if errors.Is(err, peernet.ErrRejected) {
		return d, fmt.Errorf("it may be starting: %w", err)
	}
	if errors.Is(err, io.EOF) {
		return d, fmt.Errorf("it may not know or reach the server %s: %w", s.cfg.Node, err)
	}
	if err != nil {
		return d, err
	}
	err = json.Unmarshal(response, &d)
	return d, err
}

func (s *Service) collect() (d api.Diagnostics, err error) {
	source := s.source.Load()
	if source == nil {
		return d, errStarting
	}
	s.collecting <- struct{}{}
	defer func() { <-s.collecting }()
	d = api.Diagnostics{At: time.Now(), Log: s.recent.text()}
	if d.Status, err = redacted(source.Status()); err != nil {
		return d, err
	}
	if d.Metrics, err = s.metrics(); err != nil {
		return d, err
	}
	var stacks strings.Builder
	err = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // level 2 would show arguments
	d.Goroutines = stacks.String()
	return d, err
}

// redacted returns a deep copy of a status without what may be a secret.
func redacted(status api.NodeStores) (clean api.NodeStores, err error) {
	document, err := json.Marshal(status)
	if err != nil {
		return clean, err
	}
	if err := json.Unmarshal(redact.JSON(document), &clean); err != nil {
		return clean, err
	}
	if clean.Config != nil {
		for key, value := range clean.Config.Values {
			clean.Config.Values[key] = redact.ConfigValue(key, value)
		}
	}
	return clean, nil
}

func (s *Service) metrics() (string, error) {
	r, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "/", http.NoBody)
	if err != nil {
		return "", err
	}
	w := &textResponse{header: http.Header{}}
	s.cfg.Metrics().ServeHTTP(w, r)
	return w.String(), nil
}

// textResponse is an http.ResponseWriter that keeps the body.
type textResponse struct {
	strings.Builder

	header http.Header
}

func (w *textResponse) Header() http.Header { return w.header }
func (w *textResponse) WriteHeader(int)     {}
