// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Node is a server or a client node.
type Node struct {
	Name   string // in the catalog
	Client bool
	// API has one address, and neither a token nor an HTTPClient. It is read once per name.
	API api.Config
	// DNS is the host:port at which API.DialContext reaches DNS over TCP, or empty.
	DNS string
}

// target is a node with its connections.
type target struct {
	Node
	client    *api.Client
	transport *http.Transport
	token     string
}

type tokenKey struct{}

// withToken replaces the management token for a request. An empty secret makes it anonymous.
func withToken(ctx context.Context, secret string) context.Context {
	return context.WithValue(ctx, tokenKey{}, secret)
}

// RoundTrip adds the token, so that all tokens share the connections.
func (t *target) RoundTrip(req *http.Request) (*http.Response, error) {
	secret, ok := req.Context().Value(tokenKey{}).(string)
	if !ok {
		secret = t.token
	}
	if secret != "" {
		req = req.Clone(req.Context())
		req.Header.Set("X-Consul-Token", secret)
	}
	return t.transport.RoundTrip(req)
}

// call sends a request that api.Client does not offer. in and out are JSON, unless they are nil.
func (t *target) call(ctx context.Context, method, path string, in, out any) (_ http.Header, err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	address := t.API.Addresses[0]
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	req, err := http.NewRequestWithContext(ctx, method, address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Host = cmp.Or(t.API.Host, req.Host)
	resp, err := (&http.Client{Transport: t}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	switch body, err = io.ReadAll(resp.Body); {
	case err != nil:
		return nil, err
	case resp.StatusCode != http.StatusOK:
		return nil, &api.Error{Status: resp.StatusCode, Method: method, Path: req.URL.Path, Node: req.URL.Host, Body: string(body)}
	case out != nil:
		err = json.Unmarshal(body, out)
	}
	return resp.Header, err
}

func (r *Run) target(n Node) *target {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.mu.targets[n.Name]; t != nil {
		return t
	}
	cfg := n.API
	t := &target{Node: n, token: r.cfg.Token, transport: &http.Transport{
		DialContext: cfg.DialContext, TLSClientConfig: cfg.TLS, TLSHandshakeTimeout: requestTimeout,
		MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true,
	}}
	cfg.DialContext, cfg.TLS, cfg.HTTPClient = nil, nil, &http.Client{Transport: t}
	var err error
	if t.client, err = api.New(cfg); err != nil {
		panic(err) // the test's address does not parse
	}
	r.mu.targets[n.Name] = t
	return t
}

func (r *Run) nodes() (all []*target) {
	for _, n := range r.cfg.Nodes() {
		all = append(all, r.target(n))
	}
	return all
}

func (r *Run) anyNode() *target { return r.target(pick(r.rnd, r.cfg.Nodes()...)) }

// node returns nil unless name is a current node.
func (r *Run) node(name string) *target {
	all := r.cfg.Nodes()
	if i := slices.IndexFunc(all, func(n Node) bool { return n.Name == name }); i >= 0 {
		return r.target(all[i])
	}
	return nil
}

// events counts what has happened to a node.
type events struct{ starts, wipes, pauses, resumes int }

func (r *Run) eventsOf(name string) events {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.events[name]
}

func (r *Run) record(name string, update func(*events)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ev := r.mu.events[name]
	update(&ev)
	r.mu.events[name] = ev
}

// Wiped reports that a node has lost its store or its log. Call it before the node restarts.
func (r *Run) Wiped(name string) { r.record(name, func(ev *events) { ev.wipes++ }) }

// Paused reports that a node cannot respond to clients until resume is called.
func (r *Run) Paused(name string) (resume func()) {
	r.record(name, func(ev *events) { ev.pauses++ })
	return func() { r.record(name, func(ev *events) { ev.resumes++ }) }
}

// Restarted reports that a node is about to start. The workloads probe it as soon as it responds.
func (r *Run) Restarted(name string) {
	r.record(name, func(ev *events) { ev.starts++ })
	start := r.eventsOf(name).starts
	for _, e := range r.epochs() {
		r.spawn(func() { e.probeAfterStart(name, start) })
	}
}

func (e *epoch) probeAfterStart(name string, start int) {
	to := e.node(name)
	for pause := time.Millisecond; ; pause = min(2*pause, retryInterval) {
		if to == nil || !e.sleep(pause) || e.eventsOf(name).starts != start {
			return
		}
		o := e.send("node status", to, func(ctx context.Context, c *api.Client) error {
			_, err := c.Stores(ctx)
			return err
		})
		if o.responded() {
			break
		}
	}
	for _, pause := range []time.Duration{0, time.Duration(e.rnd.ExpFloat64() * float64(time.Second))} {
		if !e.sleep(pause) {
			return
		}
		for _, p := range implementing[prober](e) {
			e.spawn(func() { p.probe(to) })
		}
	}
}
