// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/publisher"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	window  = 7 * time.Second
	readAll = `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`
)

// A cluster is a log that real state machines apply, with real publishers, under the default policy deny. It implements
// views.Servers, and must be used in virtual time.
type cluster struct {
	t        *testing.T
	ctx      context.Context
	servers  map[string]*server
	wg       sync.WaitGroup
	received atomic.Int64 // bytes, by client nodes
	writes   atomic.Int64 // of client nodes

	mu struct {
		sync.Mutex
		log      [][]byte
		current  string    // the server that client nodes choose
		lostAt   time.Time // when the leader was lost, or zero
		stalled  chan struct{}
		barriers int
	}
}

// A server implements publisher.Replica and publisher.Access.
type server struct {
	*cluster

	state     *kv.StateMachine
	authority acl.Authority
	publisher *publisher.Publisher
	allows    atomic.Bool
	// These are guarded by cluster.mu. A server that lags applies the log only for a default read.
	applied int
	lags    bool
	refusal error // of new connections
	conns   []net.Conn
	// atLeader, if it is set, replaces the keys that a default read confirms.
	atLeader *kv.Keyspace
}

// inCluster runs a test with the servers a and b, the token "all", and the service web on the nodes n0 and n1.
func inCluster(t *testing.T, test func(*testing.T, *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, ctx: t.Context(), servers: map[string]*server{}}
		t.Cleanup(c.wg.Wait)
		c.mu.current = "a"
		for _, name := range []string{"a", "b"} {
			s := &server{cluster: c, state: kv.New()}
			s.publisher = publisher.New(publisher.Config{Replica: s, Access: s, Closed: func() error { return nil }})
			c.servers[name] = s
		}
		c.setToken("all", readAll, nil)
		c.register("n0", "web", api.HealthPassing)
		c.register("n1", "web", api.HealthPassing)
		test(t, c)
	})
}

func (c *cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) commit(cmd kv.Command, err error) {
	if err != nil {
		c.t.Fatal(err)
	}
	c.locked(func() {
		c.mu.log = append(c.mu.log, kv.AppendBatch(nil, cmd))
		for _, s := range c.servers {
			if !s.lags {
				s.catchUpLocked()
			}
		}
	})
}

func (c *cluster) register(node, service, status string) {
	c.commit(kv.Register(&api.CatalogRegistration{
		Node: node, Address: "192.0.2.1", Service: &api.NodeService{Service: service}, Check: &api.HealthCheck{CheckID: service, ServiceID: service, Status: status},
	}))
}

func (c *cluster) setToken(secret, rules string, expires *time.Time) {
	policy, _ := json.Marshal(api.ACLPolicy{ID: secret, Rules: rules, Hash: rules})
	token, _ := json.Marshal(map[string]any{"AccessorID": secret, "Policies": []map[string]string{{"ID": secret}}, "ExpirationTime": expires})
	c.commit(kv.ChangeObjects(
		kv.ACL.Set(&kv.Object{Name: acl.PolicyPrefix + secret, JSON: policy}),
		kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + secret, Alias: acl.HashSecret(secret), JSON: token}),
	))
}

func (c *cluster) deleteToken(secret string) {
	c.commit(kv.ChangeObjects(kv.ACL.Delete(acl.TokenPrefix + secret)))
}

// use breaks all connections, and makes client nodes choose a server, or none.
func (c *cluster) use(name string) {
	c.locked(func() {
		c.mu.current = name
		for _, s := range c.servers {
			for _, conn := range s.conns {
				_ = conn.Close()
			}
		}
	})
	synctest.Wait()
}

// stall keeps client nodes from receiving anything until resume is called.
func (c *cluster) stall() (resume func()) {
	stalled := make(chan struct{})
	c.locked(func() { c.mu.stalled = stalled })
	return func() { close(stalled) }
}

func (s *server) catchUpLocked() {
	for ; s.applied < len(s.mu.log); s.applied++ {
		if results, err := s.state.Apply(s.mu.log[s.applied]); err != nil || !results[0].OK {
			s.t.Errorf("%+v, %v", results, err)
		}
	}
}

func (s *server) State() *kv.StateMachine { return s.state }

func (s *server) Catalog(ctx context.Context, mode contract.Consistency) (kv.Catalog, contract.Meta, error) {
	meta := contract.Meta{KnownLeader: true}
	s.locked(func() {
		if !s.mu.lostAt.IsZero() {
			meta = contract.Meta{LastContact: time.Since(s.mu.lostAt)}
		} else if mode != contract.Stale {
			s.mu.barriers++
			s.catchUpLocked()
		}
	})
	if mode != contract.Stale && !meta.KnownLeader {
		retry.Sleep(ctx, window)
		return kv.Catalog{}, meta, contract.ErrNoLeader
	}
	return s.state.Catalog(), meta, nil
}

func (s *server) Keyspace(ctx context.Context, _ string, mode contract.Consistency, _ time.Duration) (kv.Keyspace, contract.Meta, error) {
	_, meta, err := s.Catalog(ctx, mode)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.atLeader != nil {
		return *s.atLeader, meta, err
	}
	return s.state.Keyspace(), meta, err
}

func (s *server) On() (on, allows bool) { return true, s.allows.Load() }

func (s *server) Holder(_ context.Context, hash string) (*acl.Identity, error) {
	return s.authority.ResolveHash(s.state.Catalog(), hash, s.allows.Load())
}

func (c *cluster) Choose(context.Context) (name string, ready bool) {
	c.locked(func() { name, ready = c.mu.current, c.mu.current != "" && c.mu.lostAt.IsZero() })
	return name, ready
}

func (c *cluster) Ready() bool {
	_, ready := c.Choose(c.ctx)
	return ready
}

func (c *cluster) Dial(_ context.Context, name string) (io.ReadWriteCloser, error) {
	s := c.servers[name]
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.refusal != nil {
		return nil, s.refusal
	}
	near, far := net.Pipe()
	s.conns = append(s.conns, far)
	c.wg.Go(func() { _ = s.publisher.Serve(c.ctx, far, "client") })
	return &clientConn{near, c}, nil
}

type clientConn struct {
	net.Conn
	cluster *cluster
}

func (c *clientConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	var stalled chan struct{}
	if c.cluster.locked(func() { stalled = c.cluster.mu.stalled }); stalled != nil {
		select {
		case <-stalled:
		case <-c.cluster.ctx.Done():
		}
	}
	c.cluster.received.Add(int64(n))
	return n, err
}

func (c *clientConn) Write(b []byte) (int, error) {
	c.cluster.writes.Add(1)
	return c.Conn.Write(b)
}

type client struct {
	*views.Store
	t *testing.T
}

func (c *cluster) client(cfg views.Config) client {
	cfg.Servers, cfg.Logger, cfg.Window = c, hclog.NewNullLogger(), window
	store := views.New(cfg)
	c.wg.Go(func() { store.Run(c.ctx) })
	return client{store, c.t}
}

func web(secret string, mode views.Mode) views.Query {
	return views.Query{Topic: viewproto.NewTopic(viewproto.Service, "web"), Secret: secret, Mode: mode}
}

// Outcomes of a read, besides its instances.
const (
	relayed  = "relayed"
	noLeader = "no leader"
	both     = "n0:passing n1:passing"
)

func describe(r views.Result, err error) string {
	switch {
	case errors.Is(err, views.ErrNoView):
		return relayed
	case errors.Is(err, contract.ErrNoLeader):
		return noLeader
	case err != nil:
		return err.Error()
	}
	var all []string
	for _, i := range r.Items.All() {
		text := i.Node.Name()
		for _, check := range i.Checks {
			text += ":" + check.Status()
		}
		all = append(all, text)
	}
	for key, item := range r.Keys.Items.All() {
		all = append(all, key+"="+string(item.Value))
	}
	return strings.Join(all, " ")
}

func (c client) expect(q views.Query, want string) views.Result {
	c.t.Helper()
	r, err := c.Read(c.t.Context(), &q)
	if got := describe(r, err); got != want {
		c.t.Fatalf("token %q in mode %d: got %q, want %q", q.Secret, q.Mode, got, want)
	}
	return r
}

// watch starts a blocking query for the next change. The result is its outcome and how long it took, in whole seconds.
func (c client) watch(q views.Query, wait time.Duration) <-chan string {
	r, _ := c.Read(c.t.Context(), &q)
	q.After, q.Until = r.Meta.Index, time.Now().Add(wait)
	outcome, start := make(chan string, 1), time.Now()
	go func() {
		got := describe(c.Read(c.t.Context(), &q))
		outcome <- fmt.Sprint(got, " after ", time.Since(start).Truncate(time.Second))
	}()
	synctest.Wait()
	return outcome
}

func (c client) expectOutcome(watch <-chan string, want string) {
	c.t.Helper()
	if got := <-watch; got != want {
		c.t.Fatalf("a blocking query: got %q, want %q", got, want)
	}
}
