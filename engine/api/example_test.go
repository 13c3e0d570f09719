// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// newClient returns a client of an in-memory cluster for the examples. An application would call
// api.New(api.Config{Addresses: []string{"127.0.0.1:8500"}}).
func newClient() (c *api.Client, done func()) {
	backend := endpointtest.NewMemory()
	if _, err := backend.Apply(context.Background(), "default", kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}); err != nil {
		log.Fatal(err)
	}
	srv := httptest.NewServer(endpointtest.Handler(backend, wiring.Config{}))
	c, err := api.New(api.Config{Addresses: []string{srv.URL}})
	if err != nil {
		log.Fatal(err)
	}
	return c, func() { c.Close(); srv.Close() }
}

// Read a key, then wait for it to change. Repeating the second call in a loop always yields the latest value.
func ExampleClient_Get_wait() {
	ctx := context.Background()
	c, done := newClient()
	defer done()
	if err := c.Put(ctx, "greeting", []byte("hello"), api.Write{}); err != nil {
		log.Fatal(err)
	}

	p, m, err := c.Get(ctx, "greeting", api.Read{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", p.Value)

	go func() { _ = c.Put(ctx, "greeting", []byte("hi"), api.Write{}) }() // another writer
	p, _, err = c.Get(ctx, "greeting", api.Read{Index: m.Index})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", p.Value)
	// Output:
	// hello
	// hi
}

// Keep a copy of a prefix up to date. An application repeats the second call in a loop.
func ExampleClient_Changes() {
	ctx := context.Background()
	c, done := newClient()
	defer done()
	for _, key := range []string{"flags/a", "flags/b", "flags/c"} {
		if err := c.Put(ctx, key, []byte("on"), api.Write{}); err != nil {
			log.Fatal(err)
		}
	}

	flags := map[string]api.KVPair{}
	changes, _, err := c.Changes(ctx, "flags/", api.Position{}, api.Read{})
	if err != nil {
		log.Fatal(err)
	}
	changes.Apply(flags)
	fmt.Println(len(flags), "flags; reset:", changes.Reset)

	go func() { _ = c.Delete(ctx, "flags/b", api.Write{}) }() // another writer
	changes, _, err = c.Changes(ctx, "flags/", changes.Next, api.Read{Wait: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	changes.Apply(flags)
	fmt.Println(len(flags), "flags after", len(changes.Changes), "change")
	// Output:
	// 3 flags; reset: initial
	// 2 flags after 1 change
}

// Read a prefix in pages.
func ExampleClient_KeysPage() {
	ctx := context.Background()
	c, done := newClient()
	defer done()
	for _, key := range []string{"users/ann", "users/bob", "users/eve"} {
		if err := c.Put(ctx, key, nil, api.Write{}); err != nil {
			log.Fatal(err)
		}
	}

	for page, more := (api.Page{Limit: 2}), true; more; {
		names, m, err := c.KeysPage(ctx, "users/", "", page, api.Read{})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(names)
		page, more = m.Next, m.More
	}
	// Output:
	// [users/ann users/bob]
	// [users/eve]
}

// Run a job on only one client at a time.
func ExampleClient_Lock() {
	ctx := context.Background()
	c, done := newClient()
	defer done()

	lock, err := c.Lock(ctx, "jobs/cleanup", api.LockOptions{Value: []byte("host-1")}) // waits for others
	if err != nil {
		log.Fatal(err)
	}
	defer func() {
		if err := lock.Unlock(ctx); errors.Is(err, api.ErrLockLost) {
			log.Print("another client may have run the job concurrently")
		}
	}()

	// In a transaction with lock.Held, nothing is written once the lock is lost.
	_, err = c.Txn(ctx, []api.TxnOp{lock.Held(), {Verb: api.VerbSet, Key: "jobs/last", Value: []byte("cleanup")}}, "")
	fmt.Println("written:", err == nil)
	select {
	case <-lock.Lost(): // stop working
	default:
		fmt.Println("still ours")
	}
	// Output:
	// written: true
	// still ours
}

// Change two keys atomically.
func ExampleClient_Txn() {
	c, done := newClient()
	defer done()
	_, err := c.Txn(context.Background(), []api.TxnOp{
		{Verb: api.VerbSet, Key: "from", Value: []byte("90")},
		{Verb: api.VerbCAS, Key: "to", Value: []byte("110"), Index: 7},
	}, "")
	if refused, ok := errors.AsType[*api.TxnError](err); ok {
		fmt.Println(refused.Errors[0].What)
	}
	// Output: failed to set key "to", index is stale
}
