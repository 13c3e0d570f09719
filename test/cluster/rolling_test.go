// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var rolls = flag.Int("rolls", 1, "how often TestRollingRestarts restarts every server")

// TestRollingRestarts restarts the servers one at a time while clients write and read. No request may fail, and the
// history must be linearizable.
func TestRollingRestarts(t *testing.T) {
	tier.Costly(t)
	t.Parallel() // in real time: it uses the default transport of the Go client
	addresses := map[string]string{}
	for i, port := range freeport.GetN(t, 3) {
		addresses[string(rune('a'+i))] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	c := New(t, Options{Configure: func(cfg *node.Config) {
		gossiping(cfg)
		cfg.HTTPAddress = addresses[cfg.Node]
	}})
	c.Leader("default")
	h, stop := &history{begun: time.Now()}, make(chan struct{})
	var longest atomic.Int64
	var wg sync.WaitGroup
	for i := range 6 {
		all := []string{addresses["a"], addresses["b"], addresses["c"]}
		all = slices.Concat(all[i%3:], all[:i%3])
		client, err := c.newAPI(api.Config{Addresses: all})
		if err != nil {
			t.Fatal(err)
		}
		// Connect before the first stop, which resets connections that the kernel has accepted and the server has not.
		if _, _, err := client.Get(t.Context(), "mark", api.Read{}); !errors.Is(err, api.ErrNotFound) {
			t.Fatalf("the first read: got %v, want %v", err, api.ErrNotFound)
		}
		wg.Go(func() {
			defer client.Close()
			h.clientOf(func(in register) (out int, err error) {
				began := time.Now()
				defer func() { longest.Store(max(longest.Load(), int64(time.Since(began)))) }()
				if in.value >= 0 {
					err = client.Put(context.Background(), in.key, strconv.AppendInt(nil, int64(in.value), 10), api.Write{})
				} else {
					var pair api.KVPair
					pair, _, err = client.Get(context.Background(), in.key, api.Read{Consistency: api.Consistent})
					if errors.Is(err, api.ErrNotFound) {
						return 0, nil
					}
					if err == nil {
						out, err = strconv.Atoi(string(pair.Value))
					}
				}
				if err != nil {
					t.Errorf("%+v: %v", in, err)
				}
				return out, err
			}, i, stop)
		})
	}
	for range *rolls {
		for _, name := range c.Names() {
			c.Stop(name)
			c.Start(name)
			want := c.Put(name, "mark", name).Index
			Eventually(t, name+" to have caught up", func() error {
				if got := c.Get(name, "mark", node.Stale); got != name {
					return fmt.Errorf("it lacks entry %d", want)
				}
				return nil
			})
		}
	}
	close(stop)
	wg.Wait()
	if result, info := porcupine.CheckOperationsVerbose(registers, h.ops, 60*time.Second); result != porcupine.Ok {
		t.Errorf("the history of %d operations: %v\n%v", len(h.ops), result, info)
	}
	t.Logf("%d requests, the longest took %v", len(h.ops), time.Duration(longest.Load()).Round(time.Millisecond))
}
