// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// completion is what the last successful apply left.
type completion struct {
	values           map[string]any
	boots, instances map[string]string // IDs by node
}

// Differs implements edits.World.
func (w *World) Differs(c edits.Config) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for _, s := range w.raft.members {
		if _, ok := c.Nodes[s.node]; !ok {
			all = append(all, s.node+" is still a member")
		}
	}
	if want, ok := c.Values["settings"]; ok && fmt.Sprint(want) != fmt.Sprint(w.raft.settings) {
		all = append(all, fmt.Sprint("the settings are ", w.raft.settings))
	}
	next := completion{values: maps.Clone(c.Values), boots: map[string]string{}, instances: map[string]string{}}
	for node := range w.completed.boots {
		if m := w.machines[node]; c.AllNodes()[node].Role == "" && m != nil && m.serves() && m.disk() == nil {
			all = append(all, node+" still runs")
		}
	}
	for node, n := range c.AllNodes() {
		m := w.machines[node]
		if m == nil || m.spec == nil || (!m.killed && !m.serves()) {
			return node + " does not run"
		}
		const header = "X-Pool"
		want, _ := c.PoolValues["http_config.response_headers."+header].(string)
		if n.Role == edits.Pooled && (!m.hasLeader() || m.spec.HTTPConfig.ResponseHeaders[header] != want) {
			all = append(all, node+" lacks a leader, or the option of its pool")
		}
		for _, path := range append(m.unapplied(c), m.unserved(c)...) {
			all = append(all, node+" lacks the change of "+path)
		}
		next.boots[node] = m.boot
		next.instances[node] = m.id
	}
	w.completed = next
	return strings.Join(all, ", ")
}

// unapplied returns the attributes of c that are not in effect on m.
func (m *machine) unapplied(c edits.Config) (paths []string) {
	want := maps.Clone(c.Values)
	want["binary_version"] = cmp.Or(want["binary_version"], any(edits.Version(c.Build)))
	want["voter"] = c.Nodes[m.node].Role == edits.Voter
	if steps, ok := want["provision"].([]any); ok {
		want["provision"] = []any{len(steps), steps[0]}
	}
	steps := []any{len(m.steps), map[string]any{"name": "tune", "shell": map[string]any{"inline": strings.Split(m.steps["tune"].commands, "\n")}}}
	have := map[string]any{
		"node_meta.token":                   m.spec.NodeMeta["token"],
		"log.level":                         m.spec.Log.Level,
		"raft_logstore.wal.segment_size_mb": m.spec.RaftLogStore.WAL.SegmentSizeMB,
		"provision":                         steps,
		"tls.ca_rotation":                   m.pki.CARotation,
		"tls.certificate_rotation":          m.pki.Rotation,
	}
	if m.serves() {
		self := m.w.raft.memberOf(m)
		have["voter"] = self != nil && self.voter
		have["raft_logstore.wal.segment_size_mb"] = m.engine.started.RaftLogStore.WAL.SegmentSizeMB
		have["binary_version"] = m.w.version(m.engine.binary)
	}
	if d := m.disk(); d != nil {
		have["nodes."+m.node+".raft_logstore.backend"] = d.backend
	} else {
		delete(have, "raft_logstore.wal.segment_size_mb")
	}
	if m.w.firewall != nil {
		have["gce.service_account"] = m.w.firewall.Instances[prefix+m.node].Account
		have["gce.public_key"] = strings.Join(m.keysOf(fmt.Sprint(want["gce.user"])), "\n")
		paths = m.unfitDisks(c)
	}
	for path, value := range have {
		if want[path] != nil && fmt.Sprint(want[path]) != fmt.Sprint(value) {
			paths = append(paths, path)
		}
	}
	return paths
}

// unserved returns the changed attributes of c for which m should have been rebooted or replaced.
func (m *machine) unserved(c edits.Config) (paths []string) {
	last := m.w.completed
	rebooted := m.boot != "" && m.boot != last.boots[m.node]
	replaced := m.id != last.instances[m.node]
	for path, done := range map[string]bool{
		"reboot_trigger":                        rebooted,
		"nodes." + m.node + ".reboot_trigger":   rebooted,
		"gce.machine_type":                      rebooted || c.Values["nodes."+m.node+".machine_type"] != nil,
		"nodes." + m.node + ".recreate_trigger": replaced,
		"gce.image":                             replaced,
	} {
		if c.Values[path] != last.values[path] && !done && (c.Values[path] != nil || c.PoolNodes[m.node].Role == "") { // a node moves without its triggers
			paths = append(paths, path)
		}
	}
	return paths
}

// unfitDisks returns the attributes of a server's disks on Compute Engine that are not in effect.
func (m *machine) unfitDisks(c edits.Config) (paths []string) {
	if m.disk() == nil {
		return nil
	}
	for role, size := range map[string]any{"data-1": c.Store()["disk.size_gb"], "side": c.Values["side_disk.size_gb"]} {
		if least, _ := size.(int); m.w.volumes[prefix+m.node+"-"+role].SizeGB < int64(least) {
			paths = append(paths, "the size of disk "+role)
		}
	}
	return paths
}
