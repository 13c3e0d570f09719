// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/debug"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/operator"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/snapshot"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A trial runs the command with that name, and checks that it has reached the changed server.
type trial func(c *changedCluster, name string)

// harmless has the commands that leave the servers running. They share a cluster.
var harmless = map[string]trial{
	"debug bundle": tryBundle,
	"event": func(c *changedCluster, name string) {
		c.others[0].says(name + " -name deploy")
		c.allSay(name+" -list", "deploy")
	},
	"events": func(c *changedCluster, name string) { c.client.says(name+" -kind start", c.subject.name()) },
	"info": func(c *changedCluster, name string) {
		c.subject.says(name, "num_peers = 3")
		c.client.says(name, "known_servers = 4")
	},
	"join":    func(c *changedCluster, name string) { c.allSay(name + " " + c.subject.serverAddress()) },
	"keyring": func(c *changedCluster, name string) { c.allSay(name+" -list", "5/5") },
	"members": func(c *changedCluster, name string) { c.allSay(name+" -status alive", c.subject.serverAddress()) },
	"monitor": tryMonitor,
	"node status": func(c *changedCluster, name string) {
		c.allSay(name+" -check", c.subject.serverAddress())
	},
	"operator autopilot get-config": func(c *changedCluster, name string) { c.allSay(name, "CleanupDeadServers") },
	"operator autopilot state":      func(c *changedCluster, name string) { c.allSay(name, c.subject.serverAddress()) },
	"operator convert-log":          tryConvertLog,
	"operator drain": func(c *changedCluster, name string) {
		c.subject.says(name + " -for 1m")
		c.subject.expect("GET /_status/ready", "", http.StatusServiceUnavailable, "drain")
		c.subject.says(name + " -cancel")
	},
	"operator level":                tryLevel,
	"operator raft list-peers":      func(c *changedCluster, name string) { c.allSay(name, c.subject.serverAddress()) },
	"operator raft transfer-leader": tryTransfer,
	"reload":                        func(c *changedCluster, name string) { c.allSay(name) },
	"settings get":                  func(c *changedCluster, name string) { c.allSay(name, "storage.max_sync_duration") },
	"settings set": func(c *changedCluster, name string) {
		c.allSay(name + " storage.max_sync_duration 77s")
		c.subject.eventually("GET /v1/operator/settings", "77s")
	},
	"snapshot restore": tryRestore,
	"snapshot save":    func(c *changedCluster, name string) { c.allSay(name + " " + filepath.Join(c.dir, "saved.snap")) },
	"status": func(c *changedCluster, name string) {
		c.allSay(name+" -check -agent-socket "+c.absent(), c.subject.address, "healthy")
	},
}

// disruptive has the commands that stop servers. Each needs its own cluster.
var disruptive = map[string]trial{
	"force-leave": func(c *changedCluster, name string) {
		c.subject.process.Kill()
		c.client.says(name + " -prune " + c.subject.name())
		c.client.forgets(c.subject)
	},
	"leave": func(c *changedCluster, name string) {
		c.subject.says(name)
		c.client.forgets(c.subject)
	},
	"operator raft remove-peer": func(c *changedCluster, name string) {
		c.client.says(name + " -auto-approve -id " + c.subject.name())
		c.client.forgets(c.subject)
	},
	"operator recover": tryRecover,
	"operator reset-server": func(c *changedCluster, name string) {
		c.subject.stop()
		line := fmt.Sprint(name, " -auto-approve -dir ", c.absent(), " ", c.subject.dir)
		c.client.refuses(line, "is a client node")
		c.others[0].says(line)
		c.subject.start()
		c.subject.eventually("GET /v1/kv/k?stale&raw", "v")
		c.awaitSettled()
	},
}

const (
	onlyFiles   = "it uses only the files of a stopped server"
	onlyBackups = "it uses only archives"
)

// untried has the reason why a change of the servers cannot affect a command.
var untried = map[string]string{
	"debug log dump":               onlyFiles,
	"debug log verify":             onlyFiles,
	"drill stall":                  "it needs the local platform, whose servers keep their addresses",
	"keygen":                       "it uses no cluster",
	"operator accept-journal-loss": onlyFiles,
	"snapshot backup":              "it saves the archive of snapshot save, and needs a destination",
	"snapshot fetch":               onlyBackups,
	"snapshot inspect":             onlyBackups,
	"snapshot list":                onlyBackups,
	"snapshot salvage":             onlyFiles,
	"snapshot verify":              onlyBackups,
}

// TestCommandsAfterAChange tries every command of an operator after a server has moved, and after one was replaced. It tries
// only the harmless ones after a move, unless HOLDFAST_SWEEP requests more.
func TestCommandsAfterAChange(t *testing.T) {
	all := operator.Commands()
	maps.Copy(all, snapshot.Commands())
	maps.Copy(all, debug.Commands())
	var exist []string
	for name, c := range all {
		if c.Define != nil {
			exist = append(exist, name)
		}
	}
	listed := slices.Concat(slices.Collect(maps.Keys(harmless)), slices.Collect(maps.Keys(disruptive)), slices.Collect(maps.Keys(untried)))
	slices.Sort(exist)
	slices.Sort(listed)
	if !slices.Equal(exist, listed) {
		t.Fatalf("give each command one row in harmless, disruptive or untried\ncommands: %q\nrows:     %q", exist, listed)
	}
	tier.Need(t, tier.Long)
	t.Parallel()
	groups := map[string]map[string]trial{"harmless": harmless}
	histories := []string{"moved"}
	sweep := sample.Read(t)
	if sweep.Extent != sample.Default {
		histories = slices.Sorted(maps.Keys(changes))
		for name, try := range disruptive {
			groups[name] = map[string]trial{name: try}
		}
	}
	for _, history := range sample.Draw(sweep, 1, histories) {
		for _, group := range sample.Draw(sweep, 1, slices.Sorted(maps.Keys(groups))) {
			trials := groups[group]
			t.Run(history+"/"+group, func(t *testing.T) {
				t.Parallel()
				c := newSite(t).startChanged(changes[history])
				for _, name := range slices.Sorted(maps.Keys(trials)) {
					trials[name](c, name)
				}
			})
		}
	}
}

func tryBundle(c *changedCluster, name string) {
	path := filepath.Join(c.dir, "bundle.tar.gz")
	c.client.says(fmt.Sprint(name, " -agent-socket ", c.absent(), " ", path))
	file, err := os.Open(path)
	if err != nil {
		c.t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		c.t.Fatal(err)
	}
	var files []string
	archive := tar.NewReader(unzipped)
	for header, err := archive.Next(); err == nil; header, err = archive.Next() {
		files = append(files, header.Name)
	}
	count := func(m *machine) int { return strings.Count(strings.Join(files, " "), "/"+m.name()+"/") }
	if count(c.subject) == 0 || count(c.subject) != count(c.others[1]) {
		c.t.Errorf("the bundle lacks files of %s: %q", c.subject.name(), files)
	}
}

// prints waits until a command that is still running has printed a text. It calls provoke before each check.
func (m *machine) prints(r *running, text string, provoke func()) {
	m.t.Helper()
	m.await("a command", func() error {
		provoke()
		if output := r.text(); !strings.Contains(output, text) {
			return fmt.Errorf("its output lacks %q:\n%s", text, output)
		}
		return nil
	})
}

func tryMonitor(c *changedCluster, name string) {
	ctx, stop := context.WithCancel(c.t.Context())
	r := c.subject.begin(ctx, name)
	c.subject.prints(r, "reload", func() { c.subject.says("reload") })
	stop()
	c.t.Log("the monitor has ended:", <-r.done)
}

// tryLevel fails if the command takes the partitions from a client node, which has none.
func tryLevel(c *changedCluster, name string) {
	level := kv.LatestLevel()
	c.allSay(name+" -raise -auto-approve -json", fmt.Sprintf(`"level": %d`, level), fmt.Sprintf(`"known": %d`, level))
}

// tryTransfer leaves the subject as the leader, so that the later commands also meet it in that role.
func tryTransfer(c *changedCluster, name string) {
	c.client.says(name + " -id " + c.subject.name())
	for _, m := range append(c.servers(), c.client) {
		m.eventually("GET /v1/status/leader", c.subject.serverAddress())
	}
	c.others[0].says("info", "leader_addr = "+c.subject.serverAddress())
}

func tryRestore(c *changedCluster, name string) {
	path := filepath.Join(c.dir, "restored.snap")
	c.subject.says("snapshot save " + path)
	c.client.eventually("PUT /v1/kv/k later", "true")
	c.client.says(name + " -auto-approve " + path)
	c.subject.eventually("GET /v1/kv/k?stale&raw", "v")
	c.awaitSettled()
}

// tryConvertLog stands in for the host agent of another server, which the command may restart only if the subject is live.
func tryConvertLog(c *changedCluster, name string) {
	dir, err := os.MkdirTemp("", "agent") // the path of a socket must be short
	if err != nil {
		c.t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "agent.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		c.t.Fatal(err)
	}
	agent := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := agentapi.Status{Node: c.others[1].name(), Spec: &agentapi.Spec{}, Stores: []agentapi.StoreStatus{{Backend: "wal"}}}
		status.Spec.RaftLogStore.Backend = "boltdb"
		if r.Method == http.MethodPost {
			status.Stores[0].Backend = "boltdb"
		}
		_ = json.NewEncoder(w).Encode(status) // the command reports a broken response
	})}
	defer agent.Close()
	go func() { _ = agent.Serve(listener) }() // until Close
	c.others[1].says(name+" -agent-socket "+socket, "was converted")
}

// tryRecover loses two servers. The subject must be among the survivors.
func tryRecover(c *changedCluster, name string) {
	local := c.others[0]
	for _, lost := range c.others[1:] {
		lost.process.Kill()
	}
	local.eventually("GET /v1/status/leader", `""`)
	line := name + " -auto-approve -agent-socket " + c.absent()
	c.client.refuses(line, "is a client node")
	r := local.begin(c.t.Context(), line)
	local.prints(r, "Restart the engine", func() {})
	local.stop()
	local.start()
	if err := <-r.done; err != nil || strings.Contains(r.text(), c.former) {
		c.t.Fatalf("holdfast %s: %v\n%s", name, err, r.text())
	}
	c.subject.awaitVoters(local.name(), c.subject.name())
	c.client.eventually("PUT /v1/kv/k recovered", "true")
}
