// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// A process with a thread in a hung disk keeps its sockets after its end: a node
// that ends for its disk has closed every one, idle or not, plain or TLS, by the
// time that it says so. Seen to fail with the servers of HTTP closed beside the
// end, as they were: 52, 87 and 159 connections were open still.
func TestEndsWithSocketsClosed(t *testing.T) {
	t.Parallel() // in real time: it counts the sockets of the kernel
	c, _, _ := secureCluster(t, func(cfg *node.Config) { cfg.MaxSyncDefault = time.Second })
	sick := c.Leader("default")
	c.Put(sick, "k0", "v0")
	n := c.Node(sick)
	for range 200 {
		c.connect(n.HTTPAddr())
		c.connect(n.HTTPSAddr())
	}
	addresses := []string{n.HTTPAddr(), n.HTTPSAddr(), fmt.Sprintf("127.0.0.1:%d", c.Config(sick).ServerPort)}
	for _, a := range addresses {
		if sockets(t, a) == 0 {
			t.Fatalf("no socket is open at %s before", a)
		}
	}
	c.Data(sick).Freeze()
	go func() { // it fails with the node
		_, _ = n.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k1", Value: []byte("v1")})
	}()
	select {
	case <-n.Done():
	case <-time.After(patience):
		t.Fatal("the node did not end")
	}
	for _, a := range addresses {
		if left := sockets(t, a); left != 0 {
			t.Errorf("the node has ended, and %d sockets are open at %s", left, a)
		}
	}
	c.Thaw()
}

// sockets counts those that listen or are connected at an address of this
// machine, as the kernel has it now.
func sockets(t *testing.T, address string) int {
	t.Helper()
	table, err := os.ReadFile("/proc/self/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	a := netip.MustParseAddrPort(address)
	ip := a.Addr().As4()
	slices.Reverse(ip[:]) // the kernel writes the address as a number of this machine
	local := fmt.Sprintf("%X:%04X", ip[:], a.Port())
	const established, listening = "01", "0A"
	count := 0
	for line := range strings.Lines(string(table)) {
		//   0: 0100007F:1F90 0100007F:C350 01 ...
		if f := strings.Fields(line); f[1] == local && (f[3] == established || f[3] == listening) {
			count++
		}
	}
	return count
}
