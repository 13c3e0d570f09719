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

// A process with a thread blocked on a hung disk keeps its sockets open after it exits. A node that fails because of
// its disk must therefore close every socket, idle or busy, plain or TLS, before it reports that it is done. If the
// HTTP servers are closed concurrently with that report, the test finds dozens of connections still open.
func TestExitClosesSockets(t *testing.T) {
	t.Parallel() // in real time: it counts kernel sockets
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
			t.Fatalf("no socket is open at %s before the disk hangs", a)
		}
	}
	c.Data(sick).Freeze()
	go func() { // this write fails when the node does
		_, _ = n.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k1", Value: []byte("v1")})
	}()
	select {
	case <-n.Done():
	case <-time.After(waitTimeout):
		t.Fatal("the node did not exit")
	}
	for _, a := range addresses {
		if left := sockets(t, a); left != 0 {
			t.Errorf("the node has exited, but %d sockets are open at %s", left, a)
		}
	}
	c.Thaw()
}

// sockets returns the number of listening and established TCP sockets that the kernel lists for a local address.
func sockets(t *testing.T, address string) int {
	t.Helper()
	table, err := os.ReadFile("/proc/self/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	a := netip.MustParseAddrPort(address)
	ip := a.Addr().As4()
	slices.Reverse(ip[:]) // the kernel prints the address in host byte order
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
