// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"fmt"
	"net"
	"path"
	"slices"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/traffic"
	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// node is a cluster machine, reached as an operator would: over SSH with the configured key.
type node struct {
	name  string
	shell *vm.Shell
	api   *api.Client
}

// nodes connects to all nodes, whose machines must exist.
func (c *cloud) nodes() []*node {
	c.t.Helper()
	var all []*node
	for name := range c.zones {
		n := &node{name: name, shell: c.newShell(name)}
		c.t.Cleanup(n.shell.Drop)
		var err error
		if n.api, err = api.New(api.Config{Addresses: []string{"127.0.0.1:8500"}, DialContext: n.shell.Dial}); err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(n.api.Close)
		all = append(all, n)
	}
	return all
}

// newShell returns a separate SSH connection to a node.
func (c *cloud) newShell(node string) *vm.Shell {
	c.t.Helper()
	return c.shell(c.instance(node))
}

func (c *cloud) shell(i *computepb.Instance) *vm.Shell {
	c.t.Helper()
	login := vm.Login{Address: sshAddress(i), User: "ops", Signer: c.signer}
	if c.outside {
		login.From = net.ParseIP(world.Insider)
	}
	if c.server == nil { // an external address changes when its machine is stopped or replaced
		login.Current = func(ctx context.Context) string {
			now, err := c.instances.Get(ctx, &computepb.GetInstanceRequest{Project: c.project, Zone: path.Base(i.GetZone()), Instance: i.GetName()})
			if err != nil || now.GetStatus() != "RUNNING" {
				return ""
			}
			return sshAddress(now)
		}
	}
	return vm.NewShell(login)
}

func sshAddress(i *computepb.Instance) string {
	card := i.GetNetworkInterfaces()[0]
	address := card.GetNetworkIP()
	if access := card.GetAccessConfigs(); len(access) > 0 && access[0].GetNatIP() != "" {
		address = access[0].GetNatIP()
	}
	return net.JoinHostPort(address, "22")
}

// drive starts one writer through each node.
func drive(t *testing.T, nodes []*node) *traffic.Traffic {
	t.Helper()
	var ways []traffic.Node
	for _, n := range nodes {
		ways = append(ways, traffic.Node{Name: n.name, API: n.api, Unanswered: n.shell.Drop})
	}
	return traffic.Drive(t, ways, "writes/")
}

// requestTimeout is the timeout of one request.
const requestTimeout = 15 * time.Second

// store returns the engine's report on the node's only store.
func (n *node) store(ctx context.Context) (api.Store, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s, err := n.api.Stores(ctx)
	if ctx.Err() != nil {
		n.shell.Drop()
	}
	if err == nil && len(s.Stores) != 1 {
		err = fmt.Errorf("one store is expected: %+v", s.Stores)
	}
	if err != nil {
		return api.Store{}, err
	}
	return s.Stores[0], nil
}

// leader waits for a leader and returns it.
func leader(t *testing.T, nodes []*node) *node {
	t.Helper()
	at := -1
	wait.Within(t, time.Minute, "a node leads", func() bool {
		at = slices.IndexFunc(nodes, func(n *node) bool {
			s, err := n.store(t.Context())
			return err == nil && s.Partitions[0].State == "Leader"
		})
		return at >= 0
	})
	return nodes[at]
}
