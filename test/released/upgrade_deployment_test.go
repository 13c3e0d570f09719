// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// upgradeDeployment upgrades a cluster with TLS, default-deny ACLs, two partitions and a client node. A dataset is
// written at each stage, and every node must return all datasets unchanged at each later stage.
func upgradeDeployment(t *testing.T, before, now string) {
	d := newDeployment(t, before, "a", "b", "c")
	a, b, c := d.servers[0], d.servers[1], d.servers[2]
	d.start(t, before, nil)
	d.denyByDefault(t)
	level := func(partition string) api.Level {
		return decode[api.Level](t, a.must(t, "GET", "/v1/operator/level?partition="+partition, ""))
	}
	released := level("default").Level
	written := map[dataset][]string{}
	stage := func(name dataset) {
		t.Helper()
		name.write(t, d)
		for _, p := range d.nodes() {
			p.waitReady(t)
		}
		written[name] = slices.Concat(name.read(t, a), name.readLocal(t, d))
		for s, lines := range written {
			for _, p := range d.nodes() {
				want := lines
				if released < gapsLevel && d.mayRespondWith(p, before) {
					want = slices.DeleteFunc(slices.Clone(lines), gapsField.MatchString)
				}
				containsAll(t, fmt.Sprintf("stage %s, node %s", name, p.name), slices.Concat(s.read(t, p), s.readLocal(t, d)), want)
				s.checkEnforced(t, p)
			}
		}
	}
	stage("released")

	w := startWriter(t, d.client)
	// Server b always restarts from a raft snapshot, and the others from their logs.
	a.restart(t, now, nil)
	b.restart(t, before, frequentSnapshots)
	stage("mixed")
	if _, err := a.as(t, managementToken, "PUT", "/v1/operator/level", ""); level("default").Level != released {
		t.Fatalf("the level was raised while two servers run the release (%v)", err)
	}
	d.waitSnapshots(t, b)
	b.restart(t, now, frequentSnapshots)
	c.restart(t, now, nil)
	stage("upgraded")
	waitEqualHashes(t, d.servers)
	w.finish(t)

	d.client.restart(t, now, nil)
	w = startWriter(t, d.client)
	d.waitSnapshots(t, b)
	b.restart(t, before, frequentSnapshots)
	for _, partition := range partitions {
		d.lead(t, b, partition)
	}
	stage("rollback")
	d.waitSnapshots(t, b)
	b.restart(t, now, frequentSnapshots)
	waitEqualHashes(t, d.servers)

	for _, partition := range partitions {
		if got := level(partition); got.Level != released {
			t.Errorf("partition %s before the level is raised: %+v", partition, got)
		}
		a.eventually(t, "PUT", "/v1/operator/level?partition="+partition, "")
		cluster.Eventually(t, "the latest level in partition "+partition, func() error {
			if got := level(partition); got.Level != kv.LatestLevel() {
				return fmt.Errorf("%+v", got)
			}
			return nil
		})
	}
	for s, want := range written {
		advanceIndexes(t, want, s.read(t, a))
	}
	a.must(t, "PUT", "/v1/operator/settings", `{"settings": {"`+hashInterval+`": "1s"}}`)
	d.waitSnapshots(t, b)
	for _, p := range d.servers {
		p.restart(t, now, nil)
	}
	stage("raised")
	w.finish(t)

	if released < kv.LatestLevel() {
		// The release must now refuse both the snapshot and the log, and leave them intact.
		b.checkRefused(t, before, now)
		c.checkRefused(t, before, now)
		stage("refused")
	}
	for s := range written {
		s.checkCascade(t, d.client)
	}
	waitEqualHashes(t, d.servers)
}

// gapsLevel is the highest format level of the first release that lists the gaps of a history.
const gapsLevel = 16

// gapsField matches those lines of a dataset.
var gapsField = regexp.MustCompile(`^/v1/kv-history/\S+: Gaps\.\d+ = `)

// mayRespondWith reports whether a node's responses may come from a binary. The client node relays those of any server.
func (d *deployment) mayRespondWith(p *process, binary string) bool {
	runs := func(server *process) bool { return server.binary == binary }
	if p == d.client {
		return slices.ContainsFunc(d.servers, runs)
	}
	return runs(p)
}

// checkRefused checks that the binary before refuses a server's data, and restarts the server with the binary now.
func (p *process) checkRefused(t *testing.T, before, now string) {
	t.Helper()
	p.stop(t)
	logged := len(p.log())
	p.start(t, before, nil)
	cluster.Eventually(t, "the release to refuse the data of "+p.name, func() error {
		if !strings.Contains(p.log()[logged:], "newer version") {
			return errors.New("no such message in its log")
		}
		return nil
	})
	_ = p.terminate() // it exits with an error even without the signal
	p.start(t, now, nil)
	p.waitReady(t)
}

// advanceIndexes updates the X-Consul-Index lines of want from got. Raising the level discards tombstones, which may
// increase these indexes but never decrease them.
func advanceIndexes(t *testing.T, want, got []string) {
	t.Helper()
	const header = ": X-Consul-Index = "
	for _, line := range got {
		path, index, ok := strings.Cut(line, header)
		for i := range want {
			if old, same := strings.CutPrefix(want[i], path+header); ok && same {
				if decode[uint64](t, index) < decode[uint64](t, old) {
					t.Errorf("%s: the index decreased from %s to %s", path, old, index)
				}
				want[i] = line
			}
		}
	}
}

func (p *process) restart(t *testing.T, binary string, overrides map[string]any) {
	t.Helper()
	p.stop(t)
	p.start(t, binary, overrides)
	p.waitReady(t)
}

// lead transfers the leadership of a partition to a server.
func (d *deployment) lead(t *testing.T, to *process, partition string) {
	t.Helper()
	cluster.Eventually(t, to.name+" to lead "+partition, func() error {
		err := errors.New("another server leads")
		for _, s := range decode[api.RaftConfiguration](t, to.must(t, "GET", "/v1/operator/raft/configuration?stale&partition="+partition, "")).Servers {
			if s.Leader && s.Node == to.name {
				return nil
			}
		}
		for _, p := range d.servers { // only the leader accepts the request
			_, refused := p.as(t, managementToken, "POST", "/v1/operator/raft/transfer-leader?id="+to.name+"&partition="+partition, "")
			err = errors.Join(err, refused)
		}
		return err
	})
}

// writer writes keys through one node and deletes every other one. No request may fail.
type writer struct {
	node *process
	stop func()
	kept []string // read after stop
}

func startWriter(t *testing.T, p *process) *writer {
	t.Helper()
	p.must(t, "DELETE", "/v1/kv/w/?recurse", "")
	done := make(chan struct{}) // closed by stop
	var running sync.WaitGroup
	w := &writer{node: p, stop: sync.OnceFunc(func() { close(done); running.Wait() })}
	t.Cleanup(w.stop)
	running.Go(func() {
		for i := 0; ; i++ {
			key := fmt.Sprintf("w/%06d", i)
			_, err := p.as(t, managementToken, "PUT", "/v1/kv/"+key, key)
			if err == nil && i%2 == 0 {
				w.kept = append(w.kept, key)
			} else if err == nil {
				_, err = p.as(t, managementToken, "DELETE", "/v1/kv/"+key, "")
			}
			if err != nil {
				t.Errorf("writing during the upgrade: %v", err)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	return w
}

// finish stops the writer and checks that exactly the keys that it kept exist.
func (w *writer) finish(t *testing.T) {
	t.Helper()
	w.stop()
	if got := decode[[]string](t, w.node.must(t, "GET", "/v1/kv/w/?keys&consistent", "")); !slices.Equal(got, w.kept) {
		t.Errorf("keys are %v, want %v", got, w.kept)
	}
	t.Logf("%d keys were written and kept", len(w.kept))
}
