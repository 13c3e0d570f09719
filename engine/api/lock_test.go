// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

// pipes is a listener with in-memory connections, which work with synctest's virtual time.
type pipes struct {
	conns  chan net.Conn // unbuffered
	closed chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// inMemory returns a client that is connected to handler through in-memory pipes.
func inMemory(t *testing.T, handler http.Handler) *api.Client {
	t.Helper()
	return inMemoryServer(t, &http.Server{Handler: handler})
}

// inMemoryServer starts srv and returns a client that is connected to it through in-memory pipes.
func inMemoryServer(t *testing.T, srv *http.Server) *api.Client {
	t.Helper()
	p := pipes{make(chan net.Conn), make(chan struct{})}
	done := make(chan struct{})
	go func() { _ = srv.Serve(p); close(done) }()
	c, err := api.New(api.Config{Addresses: []string{"127.0.0.1:1"}, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		mine, its := net.Pipe()
		select {
		case p.conns <- its:
			return mine, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}})
	must(t, err)
	t.Cleanup(func() {
		c.Close()
		close(p.closed)
		_ = srv.Close()
		<-done
	})
	return c
}

// troubled responds to every request with 500 while trouble is set.
type troubled struct {
	http.Handler

	trouble atomic.Bool
}

func (h *troubled) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.trouble.Load() {
		http.Error(w, "No cluster leader", http.StatusInternalServerError)
		return
	}
	h.Handler.ServeHTTP(w, r)
}

func newTroubled() *troubled {
	return &troubled{Handler: endpointtest.Handler(endpointtest.NewMemory(), wiring.Config{})}
}

func lost(l *api.Lock) bool {
	synctest.Wait()
	return l.Err() != nil
}

// TestLockWaits checks that a waiting client acquires the lock as soon as it is released, however long that takes.
func TestLockWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), inMemory(t, newTroubled())
		first, err := c.Lock(ctx, "k", api.LockOptions{Value: []byte("first")})
		must(t, err)
		if _, err := c.TryLock(ctx, "k", api.LockOptions{}); !errors.Is(err, api.ErrLocked) {
			t.Errorf("TryLock of a locked key: %v", err)
		}
		impatient, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if _, err := c.Lock(impatient, "k", api.LockOptions{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Lock for a minute: %v", err)
		}
		var second *api.Lock
		go func() {
			l, err := c.Lock(ctx, "k", api.LockOptions{Value: []byte("second"), DeleteKey: true})
			if err != nil {
				t.Error(err)
			}
			second = l
		}()
		synctest.Sleep(time.Hour)
		if second != nil || lost(first) {
			t.Fatalf("want only the first client to hold the lock: %v", first.Err())
		}
		now := time.Now()
		must(t, first.Unlock(ctx))
		synctest.Wait()
		if second == nil || !time.Now().Equal(now) {
			t.Fatal("the waiter did not acquire the released lock immediately")
		}
		p, _, err := c.Get(ctx, "k", api.Read{})
		if err != nil || string(p.Value) != "second" || p.Session != second.Session() {
			t.Errorf("%+v, %v", p, err)
		}
		must(t, second.Unlock(ctx))
		if _, _, err := c.Get(ctx, "k", api.Read{}); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("the key should be gone: %v", err)
		}
		if all, _, err := c.Sessions(ctx, "", api.Read{}); err != nil || len(all) != 0 {
			t.Errorf("sessions are left: %+v, %v", all, err)
		}
	})
}

// TestLockSurvivesErrors checks that a lock survives errors, but only for as long as its session is guaranteed to be
// valid.
func TestLockSurvivesErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTroubled()
		ctx, c := t.Context(), inMemory(t, h)
		l, err := c.Lock(ctx, "k", api.LockOptions{TTL: 15 * time.Second})
		must(t, err)
		time.Sleep(time.Minute)
		for range 5 {
			h.trouble.Store(true)
			time.Sleep(9 * time.Second)
			h.trouble.Store(false)
			time.Sleep(6 * time.Second)
			if lost(l) {
				t.Fatalf("the lock was lost after 9 s of errors: %v", l.Err())
			}
		}
		h.trouble.Store(true)
		began := time.Now()
		<-l.Lost()
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("the loss was reported after %v, later than the TTL", took)
		}
		h.trouble.Store(false)
		if err := l.Unlock(ctx); !errors.Is(err, api.ErrLockLost) {
			t.Errorf("Unlock of a lost lock: %v", err)
		}
	})
}

// TestUnlock checks that Unlock releases the lock even if its context is done, and that it waits no longer than the TTL
// for an unavailable cluster.
func TestUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTroubled()
		c := inMemory(t, h)
		ctx, cancel := context.WithCancel(t.Context())
		first, err := c.Lock(ctx, "k", api.LockOptions{})
		must(t, err)
		cancel()
		must(t, first.Unlock(ctx))
		second, err := c.TryLock(t.Context(), "k", api.LockOptions{TTL: 20 * time.Second})
		must(t, err)
		h.trouble.Store(true)
		began := time.Now()
		if err := second.Unlock(t.Context()); err == nil {
			t.Error("Unlock succeeded although the cluster is unavailable")
		}
		if took := time.Since(began); took > 21*time.Second {
			t.Errorf("Unlock took %v", took)
		}
	})
}

// TestLockTaken checks that the holder notices immediately when another client breaks the lock.
func TestLockTaken(t *testing.T) {
	for name, take := range map[string]func(*api.Client, *api.Lock) error{
		"session destroyed": func(c *api.Client, l *api.Lock) error { return c.SessionDestroy(context.Background(), l.Session(), "") },
		"key deleted":       func(c *api.Client, _ *api.Lock) error { return c.Delete(context.Background(), "k", api.Write{}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := inMemory(t, newTroubled())
				l, err := c.Lock(t.Context(), "k", api.LockOptions{})
				must(t, err)
				must(t, c.Put(t.Context(), "k", []byte("a plain write takes nothing"), api.Write{}))
				_, err = c.Txn(t.Context(), []api.TxnOp{l.Held(), {Verb: api.VerbSet, Key: "guarded"}}, "")
				must(t, err)
				if lost(l) {
					t.Fatal(l.Err())
				}
				must(t, take(c, l))
				if !lost(l) {
					t.Error("the holder did not notice the loss")
				}
				_, err = c.Txn(t.Context(), []api.TxnOp{l.Held(), {Verb: api.VerbSet, Key: "guarded"}}, "")
				if _, ok := errors.AsType[*api.TxnError](err); !ok {
					t.Errorf("written without the lock: %v", err)
				}
			})
		})
	}
}
