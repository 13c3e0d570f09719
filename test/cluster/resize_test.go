// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// The cluster grows from three servers to five and back, in the steps of an apply, under 200 writes per second. Disks and
// the network take about 3 ms per write, so a much slower one has waited for a timer.
func TestResizeDelaysNoWrite(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	const limit = 30 * time.Millisecond
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secure(t, Options{Servers: 5, Absent: "d", Side: true}, gossiping, func(cfg *node.Config) {
			cfg.Timing = node.Timing{SettleFor: time.Second}
			if len(cfg.Servers) > 0 && cfg.Node < "d" {
				cfg.Servers = cfg.Servers[:3]
			}
		})
		c.Stop("e")
		c.Put("a", "k", "v")
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		for i, name := range []string{"a", "b", "c", "a"} {
			n := c.Node(name)
			writers.Go(func() {
				for time.Sleep(time.Duration(i) * 5 * time.Millisecond); ctx.Err() == nil; time.Sleep(17 * time.Millisecond) {
					start := time.Now()
					_, err := n.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: name})
					if took := time.Since(start); err != nil || took > limit {
						t.Errorf("a write through %s at %s took %v: %v", name, start.Format("05.000"), took, err)
					}
				}
			})
		}
		list := func(servers []node.Server) {
			for _, name := range c.Names()[:3] {
				if err := c.Node(name).SetServers(servers); err != nil {
					t.Fatal(err)
				}
			}
			Eventually(t, fmt.Sprint(len(servers), " voters"), func() error {
				if voters := c.voters(c.Leader("default")); len(strings.Fields(voters)) != len(servers) {
					return errors.New("they are " + voters)
				}
				return nil
			})
			time.Sleep(time.Second)
		}
		c.Start("d")
		c.Start("e")
		list(c.servers)
		for _, name := range []string{"d", "e"} { // each leads when it is stopped
			voters := strings.Fields(c.voters("a"))
			id := voters[slices.IndexFunc(voters, func(id string) bool { return strings.HasPrefix(id, name) })]
			if leader := c.Leader("default"); leader != name {
				if err := c.Node(leader).TransferLeader(t.Context(), "default", id); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			c.Stop(name)
			Eventually(t, name+" to be removed", func() error {
				client, err := c.newAPI(api.Config{Addresses: []string{c.Node(c.Leader("default")).HTTPAddr()}})
				if err != nil {
					return err
				}
				defer client.Close()
				return client.RemoveServer(t.Context(), "", id)
			})
		}
		list(slices.Clone(c.servers[:3]))
	})
}
