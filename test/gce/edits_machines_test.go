// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/containers"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// provide creates what the new nodes of c need before the plan.
func (w *edited) provide(c edits.Config) {
	for node, n := range c.AllNodes() {
		_, exists := w.zones[node]
		w.zones[node] = edits.Zone
		if exists || c.Shape == edits.GCE {
			continue
		}
		w.newDisk(w.t, node, "data", 10)
		w.newDisk(w.t, node, "side", 25)
		if c.Shape == edits.SSH || n.Role == edits.Pooled {
			must(w.t, w.create(w.t.Context(), node, n.Machine.Address()))
			w.awaitBoot(node)
		}
	}
}

func (w *edited) awaitBoot(node string) {
	wait.Within(w.t, 2*time.Minute, "the machine accepts a login", func() bool {
		shell := w.newShell(node)
		defer shell.Drop()
		_, err := shell.Run(w.t.Context(), "true")
		return err == nil
	})
}

// console runs a script as root without the network. It fails if the machine has no power.
func (w *edited) console(node, script string) (string, error) {
	all, _ := w.cloud.machines.(*containers.Containers)
	return all.Exec(w.t.Context(), w.name+"-"+node, "/bin/sh", "-c", "PATH=/usr/local/bin:/usr/sbin:/usr/bin; "+script)
}

// instanceID returns 0 if the node has no machine.
func (w *edited) instanceID(node string) uint64 {
	i, _ := w.instances.Get(w.t.Context(), &computepb.GetInstanceRequest{Project: w.project, Zone: edits.Zone, Instance: w.name + "-" + node})
	return i.GetId()
}

func (w *edited) Kill(node string) {
	must(w.t, w.cloud.machines.Delete(w.t.Context(), emulator.Machine{ID: w.instanceID(node)})) // only the container
	w.killed = append(w.killed, node)
	wait.Within(w.t, time.Minute, "the other servers accept a write", func() bool { return w.writeKey(w.applied.Names()) })
}

func (w *edited) Heal() {
	for node := range w.zones {
		_, err := w.console(node, edits.Reconnect)
		if err != nil && slices.Contains(w.killed, node) && w.instanceID(node) != 0 && w.instance(node).GetStatus() == "RUNNING" {
			w.done(w.instances.Reset(w.t.Context(), &computepb.ResetInstanceRequest{Project: w.project, Zone: edits.Zone, Instance: w.name + "-" + node}))
			w.awaitBoot(node)
		}
	}
	w.killed = nil
	w.rest()
}

// rest gives the running engines time to find a leader. Whether they must is for the rules to decide.
func (w *edited) rest() {
	const await = `while systemctl is-active -q holdfast-engine && ! holdfast kv put rest 1; do sleep 0.5; done`
	var wg sync.WaitGroup
	for node := range w.planned.Nodes {
		wg.Go(func() { _, _ = w.console(node, "timeout 20 sh -c '"+await+"'") })
	}
	wg.Wait()
}

// writeKey reports whether one of the nodes acknowledges a write. It moves that node to the front.
func (w *edited) writeKey(nodes []string) bool {
	key := "edits/" + rand.Text()
	for i, node := range nodes {
		if _, err := w.console(node, "timeout 5 holdfast kv put "+key+" 1"); err == nil {
			w.acknowledged = append(w.acknowledged, key)
			nodes[0], nodes[i] = nodes[i], nodes[0]
			return true
		}
	}
	return false
}

// keepWriting writes keys until end is called, which describes any outage. An election is not one, so all nodes must fail
// several times in a row. The model also detects shorter outages.
func (w *edited) keepWriting() (end func() string) {
	const rounds = 3
	nodes := slices.Sorted(maps.Keys(w.zones))
	ctx, cancel := context.WithCancel(w.t.Context())
	outage := ""
	var writer sync.WaitGroup
	writer.Go(func() {
		for failures := 0; retry.Sleep(ctx, time.Second) || (failures > 0 && failures < rounds); {
			failures++
			if w.writeKey(nodes) {
				failures = 0
			} else if failures == rounds {
				outage = "no node accepted a write at " + time.Now().Format(time.TimeOnly)
			}
		}
	})
	return func() string {
		cancel()
		writer.Wait()
		return outage
	}
}

func (w *edited) LostKeys() string {
	for _, node := range w.applied.Names() {
		if !w.writeKey([]string{node}) {
			return node + " accepts no write"
		}
		out, err := w.console(node, "holdfast kv get -keys edits/")
		for _, key := range w.acknowledged {
			if !strings.Contains(out, key) {
				return fmt.Sprintf("%s does not return %s (%v)", node, key, err)
			}
		}
	}
	return ""
}

func (w *edited) Keys() (pairs []api.KVPair) {
	for _, node := range w.applied.Names() {
		if out, err := w.console(node, "timeout 10 holdfast kv get -json -recurse "+edits.Managed); err == nil {
			must(w.t, json.Unmarshal([]byte(out), &pairs))
			break
		}
	}
	return pairs
}

func (w *edited) PublicKey() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(w.signer.PublicKey())))
}

// Differs compares only the raft configuration.
func (w *edited) Differs(c edits.Config) string {
	servers := c.Names(edits.Voter, edits.NonVoter)
	for _, node := range servers {
		out, err := w.console(node, "holdfast operator raft list-peers")
		if err != nil {
			continue
		}
		var members []string
		for line := range strings.Lines(out) {
			if strings.Contains(line, ":8300") {
				members = append(members, strings.Fields(line)[0])
			}
		}
		slices.Sort(members)
		if !slices.Equal(members, servers) {
			return "the members are:\n" + out
		}
		return ""
	}
	return "no server lists the members"
}

// traces has, for each kind of disruption, a value of the node that it changes.
type traces map[edits.Kind]string

func (w *edited) inspect(node string) traces {
	all := traces{edits.MachineDeleted: fmt.Sprint(w.instanceID(node))}
	for kind, script := range map[edits.Kind]string{
		edits.MachineStopped: "cat /proc/sys/kernel/random/boot_id",
		edits.EngineStopped:  "systemctl is-active holdfast-engine && systemctl show -P InvocationID holdfast-engine",
		edits.Provisioned:    "journalctl --sync; journalctl -o cat -u holdfast-agent | grep -c 'provisioning step.*event.*start'",
		edits.Removed:        "ls /var/lib/holdfast/node.json",
	} {
		if out, err := w.console(node, script); err == nil {
			all[kind] = out
		}
	}
	return all
}

// inspectAll inspects the nodes whose engines run, except for those whose machines the other provider is about to delete.
func (w *edited) inspectAll() map[string]traces {
	all := map[string]traces{}
	for node, was := range w.applied.AllNodes() {
		n, stays := w.planned.Nodes[node]
		if w.planned.Shape == edits.Foreign && was.Role != edits.Pooled && (!stays || n.Machine != was.Machine) {
			continue
		}
		if found := w.inspect(node); found[edits.EngineStopped] != "" {
			all[node] = found
		}
	}
	return all
}

func (w *edited) disruptions(before map[string]traces) (all []edits.Disruption) {
	for node, was := range before {
		is := w.inspect(node)
		for _, kind := range []edits.Kind{edits.MachineDeleted, edits.MachineStopped, edits.Removed, edits.EngineStopped, edits.Provisioned} {
			if is[kind] != was[kind] {
				all = append(all, edits.Disruption{Node: node, Kind: kind})
				break // it may also change the later values
			}
		}
	}
	return all
}
