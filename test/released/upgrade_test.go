// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package released

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// The tests in this file do not run in parallel, because a starved cluster would fail writes.

// protections lists the ways in which the nodes of a deployment authenticate each other.
var protections = []struct {
	name string
	use  func(d *deployment, t *testing.T, binary string)
}{
	{"TLS", (*deployment).useTLS},
	{"gossip key", func(d *deployment, _ *testing.T, _ string) { d.useGossipKey() }},
}

// useGossipKey configures the nodes like those of Consul: they share a key, and find each other with retry_join.
func (d *deployment) useGossipKey() {
	var join []string
	for _, p := range d.servers {
		join = append(join, p.address)
		p.config["bootstrap_expect"] = len(d.servers)
	}
	for _, p := range d.nodes() {
		delete(p.config, "servers")
		delete(p.config, "cluster")
		p.config["retry_join"] = join
		p.config["encrypt"] = base64.StdEncoding.EncodeToString([]byte("0123456789abcdef"))
	}
}

// An upgrade is a deployment of three servers with default-deny ACLs, and the datasets that it has received.
type upgrade struct {
	*deployment
	written map[dataset][]string
}

// startUpgrade founds a cluster with the binary of a release, and writes the first dataset.
func startUpgrade(t *testing.T, r release, protect func(*deployment, *testing.T, string)) upgrade {
	t.Helper()
	binary := r.binary(t)
	u := upgrade{newDeployment(t, r, "a", "b", "c"), map[dataset][]string{}}
	protect(u.deployment, t, binary)
	u.start(t, binary, nil)
	u.servers[0].raiseLevel(t, r.level) // a cluster may begin below its release's level
	u.denyByDefault(t)
	u.stage(t, "founded")
	return u
}

// stage writes another dataset, and checks that every node returns and enforces all datasets unchanged.
func (u upgrade) stage(t *testing.T, name dataset) {
	t.Helper()
	name.write(t, u.deployment)
	for _, p := range u.nodes() {
		p.waitReady(t)
	}
	u.written[name] = slices.Concat(name.read(t, u.servers[0]), name.readLocal(t, u.deployment))
	for s, want := range u.written {
		for _, p := range u.nodes() {
			containsAll(t, fmt.Sprintf("stage %s, node %s", name, p.name), slices.Concat(s.read(t, p), s.readLocal(t, u.deployment)), want)
			s.checkEnforced(t, p)
		}
	}
}

// replace restarts a server with another binary. Server b always restarts from a raft snapshot, and the others from their logs.
func (u upgrade) replace(t *testing.T, p *process, binary string) {
	t.Helper()
	if p.name != "b" {
		p.restart(t, binary, nil)
		return
	}
	p.restart(t, binary, frequentSnapshots)
	u.waitSnapshots(t, p)
}

// roll upgrades all nodes from the previous release, rolls all servers back, and upgrades them again. Each release leads a
// mixed cluster once, and has a client node of the other. No write may fail.
func (u upgrade) roll(t *testing.T) {
	t.Helper()
	before, now := previous.binary(t), terraform.Built(t)
	a, b, c := u.servers[0], u.servers[1], u.servers[2]
	finishServers := startWriter(t, "through-servers/", u.servers...)
	finishClient := startWriter(t, "through-old-client/", u.client)
	u.replace(t, b, before)
	u.replace(t, a, now)
	a.checkLevel(t, formatlevel.Floor)
	u.lead(t, a)
	u.stage(t, "mixed")
	u.replace(t, b, now)
	u.replace(t, c, now)
	u.stage(t, "upgraded")
	waitEqualHashes(t, u.servers)
	finishClient()

	u.client.restart(t, now, nil)
	finishClient = startWriter(t, "through-new-client/", u.client)
	u.replace(t, b, before)
	u.lead(t, b)
	u.stage(t, "mixed-again")
	u.replace(t, a, before)
	u.replace(t, c, before)
	u.stage(t, "rolled-back")
	waitEqualHashes(t, u.servers)

	for _, p := range u.servers {
		u.replace(t, p, now)
	}
	a.checkLevel(t, formatlevel.Floor)
	a.raiseLevel(t, formatlevel.Latest)
	u.stage(t, "final")
	finishClient()
	finishServers()
	for s := range u.written {
		s.checkCascade(t, u.client)
	}
	waitEqualHashes(t, u.servers)
}

// TestRollingUpgrade upgrades a cluster of the previous release under load, and rolls it back.
func TestRollingUpgrade(t *testing.T) {
	for _, protection := range protections {
		t.Run(protection.name, func(t *testing.T) { startUpgrade(t, previous, protection.use).roll(t) })
	}
}

// TestRollingUpgradeBelowFloor does the same with a cluster whose level was not raised after its last upgrade.
func TestRollingUpgradeBelowFloor(t *testing.T) {
	founder := releases[len(releases)-2]
	if founder.level == previous.level {
		t.Skip("the previous release has added no level")
	}
	before := previous.binary(t)
	u := startUpgrade(t, founder, (*deployment).useTLS)
	u.stop(t)
	u.start(t, before, nil)
	u.servers[0].checkLevel(t, founder.level)
	u.roll(t)
}

// TestRollingUpgradeRefused tries to skip a release in a rolling upgrade, and then follows the remedy in the error.
func TestRollingUpgradeRefused(t *testing.T) {
	old := releases[len(releases)-2]
	for _, protection := range protections {
		t.Run(protection.name, func(t *testing.T) {
			before, now := old.binary(t), terraform.Built(t)
			u := startUpgrade(t, old, protection.use)
			a := u.servers[0]
			finish := startWriter(t, "through-client/", u.client)

			a.stop(t)
			files := hashFiles(t, filepath.Join(u.dir, "data"), "a1", "a2")
			refusal := a.startRefused(t, now)
			for _, remedy := range []string{previous.version, "stop all"} {
				if !strings.Contains(strings.ToLower(refusal), remedy) {
					t.Errorf("the refusal does not mention %q:\n%s", remedy, refusal)
				}
			}
			if diff := cmp.Diff(files, hashFiles(t, filepath.Join(u.dir, "data"), "a1", "a2")); diff != "" {
				t.Errorf("the refused start has changed files:\n%s", diff)
			}
			for _, p := range u.servers[1:] {
				p.waitReady(t)
				p.checkLevel(t, old.level)
			}

			a.start(t, before, nil)
			a.waitReady(t)
			u.stage(t, "refused")
			finish()

			u.stop(t)
			u.start(t, now, nil)
			a.checkLevel(t, formatlevel.Floor)
			u.stage(t, "upgraded")
			waitEqualHashes(t, u.servers)
		})
	}
}

// startRefused starts a binary that must exit with an error, and returns its output.
func (p *process) startRefused(t *testing.T, binary string) string {
	t.Helper()
	logged := len(p.log())
	p.start(t, binary, nil)
	select {
	case <-p.running.exited:
	case <-time.After(time.Minute):
		t.Fatalf("%s is still running", p.name)
	}
	if p.running.err == nil {
		t.Errorf("%s has exited without an error", p.name)
	}
	p.running = nil
	return p.log()[logged:]
}

// hashFiles returns the mode of everything in some folders of dir, and the hash of each regular file.
func hashFiles(t *testing.T, dir string, folders ...string) map[string]string {
	t.Helper()
	root, files := os.DirFS(dir), map[string]string{}
	for _, folder := range folders {
		err := fs.WalkDir(root, folder, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			var content []byte
			if info.Mode().IsRegular() {
				content, err = fs.ReadFile(root, path)
			}
			files[path] = fmt.Sprintf("%v %x", info.Mode(), sha256.Sum256(content))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func (p *process) restart(t *testing.T, binary string, overrides map[string]any) {
	t.Helper()
	p.stop(t)
	p.start(t, binary, overrides)
	p.waitReady(t)
}

// lead transfers the leadership of all partitions to a server.
func (d *deployment) lead(t *testing.T, to *process) {
	t.Helper()
	for _, partition := range to.partitions {
		cluster.Eventually(t, to.name+" to lead "+partition, func() error {
			var id string
			for _, s := range decode[api.RaftConfiguration](t, to.must(t, "GET", "/v1/operator/raft/configuration?stale&partition="+partition, "")).Servers {
				if s.Node == to.name && s.Leader {
					return nil
				}
				if s.Node == to.name {
					id = s.ID
				}
			}
			err := errors.New("another server leads")
			for _, p := range d.servers { // only the leader accepts the request
				_, refused := p.as(t, managementToken, "POST", "/v1/operator/raft/transfer-leader?id="+id+"&partition="+partition, "")
				err = errors.Join(err, refused)
			}
			return err
		})
	}
}
