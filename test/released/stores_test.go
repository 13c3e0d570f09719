// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// parts lists where a store's keys are located, in the order in which they were written, and the number of keys in each
// location.
var parts = []struct {
	name string
	keys int
}{{"snapshot", 40}, {"log", 20}, {"side", 20}}

func key(part string, i int) string   { return fmt.Sprintf("%s/%02d", part, i) }
func value(part string, i int) string { return strings.Repeat(part+strconv.Itoa(i)+" ", 5) }

// engineFile is an engine's configuration, as it was written for the release.
const engineFile = `
node_name = "a"
node_id   = "node-a"
cluster {
  name = "test"
  id   = "5f1d3c52-0000-4000-8000-000000000001"
}
bind_addr = "127.0.0.1"
ports {
  server = %[2]d
  http   = %[3]d
}
servers       = [{ name = "a", address = "127.0.0.1:%[2]d" }]
stores        = [{ path = "%[1]s/data", id = "store-a1" }]
raft_logstore { backend = %[4]q }
wal_failover  = "path=%[1]s/side"
`

// TestStores starts an engine on stores that each release wrote, captured while their data disk hung. Some keys are in a
// snapshot, some in the log, and some only on the side disk.
func TestStores(t *testing.T) { forEachRelease(t, checkStores) }

func checkStores(t *testing.T, r release) {
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			archive := r.path(t, "store-"+backend+".tar.gz")
			if r.recording() {
				writeStore(t, backend, archive)
			}
			p := newProgram(t)
			client := p.engine(t, archive, backend)
			for _, part := range parts {
				for i := range part.keys {
					got, err := client.GetValue(t.Context(), key(part.name, i), api.Read{})
					if err != nil || string(got) != value(part.name, i) {
						t.Fatalf("%s, which was in the %s: %q, %v", key(part.name, i), part.name, got, err)
					}
				}
			}
			if err := client.Put(t.Context(), "written", []byte("now"), api.Write{}); err != nil {
				t.Errorf("writing to the release's store: %v", err)
			}
		})
	}
}

// engine starts an engine on the contents of an archive, and waits until it is the leader.
func (p *program) engine(t *testing.T, archive, backend string) *api.Client {
	t.Helper()
	dir := t.TempDir()
	unpack(t, archive, dir)
	ports := freeport.GetN(t, 2)
	file := filepath.Join(dir, "engine.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, engineFile, dir, ports[0], ports[1], backend), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(p.path, "engine", "-config-file="+file)
	cmd.Env = []string{"HOME=" + dir}
	log, err := os.Create(filepath.Join(dir, "engine.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	engine := startChild(t, cmd)
	leads := false
	t.Cleanup(func() {
		err := engine.end(syscall.SIGTERM)
		if err != nil || !leads {
			b, _ := os.ReadFile(log.Name())
			t.Errorf("the engine: %v\n%s", err, b)
		}
	})
	p.addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[1]))
	client, err := api.New(api.Config{Addresses: []string{p.addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	cluster.Eventually(t, "the engine to lead", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := client.List(ctx, "log/", api.Read{Consistency: api.Consistent})
		return err
	})
	leads = true
	return client
}

// writeStore writes a store with an in-process engine of the checked-out source, and archives it while the data disk
// hangs.
func writeStore(t *testing.T, backend, archive string) {
	t.Helper()
	c := cluster.New(t, cluster.Options{Servers: 1, Side: true, Configure: func(cfg *node.Config) {
		cfg.RaftLogStore.Backend, cfg.RaftLogStore.WAL.SegmentSizeMB = backend, 1
		cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs, cfg.Timing.SnapshotInterval = uint64(parts[0].keys), 1, 20*time.Millisecond
	}})
	c.Leader("default")
	data := c.Config("a").Stores[0].Path
	for _, part := range parts {
		if part.name == "side" {
			c.Data("a").Freeze()
		}
		for i := range part.keys {
			c.Put("a", key(part.name, i), value(part.name, i))
		}
		if part.name == "snapshot" {
			cluster.Eventually(t, "a snapshot", func() error {
				found, err := filepath.Glob(filepath.Join(data, "raft/default/snapshots/*/state.bin"))
				if err == nil && len(found) == 0 {
					err = errors.New("none yet")
				}
				return err
			})
		}
	}
	cluster.Eventually(t, "the log on the side disk", func() error {
		c.Put("a", "more", "")
		if f := c.Node("a").Stores().Stores[0].Failover; f.Active != "secondary" || f.Pending == 0 {
			return fmt.Errorf("%+v", f)
		}
		return nil
	})
	pack(t, archive, map[string]string{"data": data, "side": c.Config("a").Failover.Path}, func(string) bool { return true })
	c.Thaw()
}
