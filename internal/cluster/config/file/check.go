// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// check validates a decoded file and fills in c, which is complete only if no problem was recorded.
func (f *filler) check(d *document, c *Cluster) {
	add := func(p *problem.Error) {
		if p != nil {
			f.problems = append(f.problems, *p)
		}
	}
	f.checkPlatform(d)
	if len(f.problems) > 0 {
		return
	}
	f.values(d)
	meant, err := d.Spec()
	if p, ok := errors.AsType[*problem.Error](err); ok {
		add(p)
		return
	}
	c.Spec = meant
	f.problems = append(f.problems, spec.Contradictions(meant)...)
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		if p := spec.CheckSetting(name, d.Settings[name]); p != nil {
			p.Field = "settings." + name
			add(p)
		}
	}
	f.backupKeys(d)
	add(spec.CheckGossipKey(d.GossipKey, d.GossipKeyVersion))
	f.problems = append(f.problems, spec.CheckCertificates(meant, slices.Collect(maps.Keys(d.Certificates)))...)
	secrets := append([]string{}, slices.Sorted(maps.Keys(d.Secrets))...) // nil would skip the check
	if d.Provision != nil {
		f.problems = append(f.problems, steps.Problems(meant.Provision, meant.Names(), secrets)...)
	}
	for _, t := range []struct {
		name, text string
		to         *time.Duration
	}{{"create", d.Timeouts.Create, &c.Create}, {"update", d.Timeouts.Update, &c.Update}, {"delete", d.Timeouts.Delete, &c.Delete}} {
		if t.text == "" {
			continue
		}
		if *t.to, err = time.ParseDuration(t.text); err != nil || *t.to <= 0 {
			add(invalid("timeouts."+t.name, t.text, "this is not a positive duration", "Write a number and a unit: 90s, 30m."))
		}
	}
	if len(f.problems) == 0 {
		f.nodes(meant)
	}
	c.Cautions = spec.Warnings(meant)
	if _, set := f.lines["side_disk"]; set {
		c.Cautions = append(c.Cautions, spec.UnusedSideDisk(meant.FailoverMode)...)
	}
}

// backupKeys checks the age keys. Its messages do not quote them.
func (f *filler) backupKeys(d *document) {
	check := func(field string, err error) {
		if err != nil {
			f.problems = append(f.problems, problem.Error{Field: field, What: "Invalid value", Why: field + ": " + err.Error(), Next: "Generate a key pair with age-keygen."})
		}
	}
	if d.Backup != nil {
		check("backup.recipients", backupcrypt.CheckRecipients(d.Backup.Recipients))
	}
	if d.RestoreIdentity != "" {
		check("restore_identity", backupcrypt.Identity(d.RestoreIdentity).Check())
	}
}

func invalid(at string, value any, why, next string) *problem.Error {
	return &problem.Error{Field: at, What: "Invalid value", Why: fmt.Sprintf("%s = %q: %s", at, fmt.Sprint(value), why), Next: next}
}

// checkPlatform validates the choice of platform and the platform-specific attributes.
func (f *filler) checkPlatform(d *document) {
	var given []config.Kind
	for _, k := range []config.Kind{config.OnLocal, config.OnSSH, config.OnGCE} {
		if _, ok := f.lines[string(k)]; ok {
			given = append(given, k)
		}
	}
	if p := config.CheckOnePlatform(given); p != nil {
		f.problems = append(f.problems, *p)
		return
	}
	for at := range f.lines {
		if p := config.CheckPlatformAttribute(at, kindsOf(at), given[0]); p != nil {
			f.problems = append(f.problems, *p)
		}
	}
	for name, n := range d.Nodes {
		for _, attribute := range config.ServerOnlyAttributes() {
			if _, given := f.lines["nodes."+name+"."+attribute]; given && n.Client() {
				f.problems = append(f.problems, config.ServerOnlyError(name, attribute))
			}
		}
	}
	if given[0] != config.OnSSH {
		return
	}
	machines := map[string]config.Connection{}
	for name, n := range d.Nodes {
		machines[name] = config.Connection{User: cmp.Or(n.User, d.SSH.User), Address: n.Address, ClusterAddress: n.ClusterAddress, Port: *cmp.Or(n.Port, &d.SSH.Port)}
		if p := config.CheckDiskCount(name, len(n.Stores), len(d.Stores)); p != nil {
			f.problems = append(f.problems, *p)
		}
	}
	f.problems = append(f.problems, config.MachineProblems(machines)...)
	for _, name := range slices.Sorted(maps.Keys(d.Nodes)) {
		if !d.Nodes[name].Client() {
			f.problems = append(f.problems, config.CheckDistinctDevices(name, d.Disks(name))...)
		}
	}
}

// kindsOf returns the platforms to which an attribute applies.
func kindsOf(at string) []config.Kind {
	words := strings.Split(at, ".")
	kinds, ok := config.PlatformAttributes.Cluster[at]
	switch {
	case len(words) == 3 && words[0] == "nodes":
		kinds, ok = config.PlatformAttributes.Node[words[2]]
	case len(words) == 4 && words[0] == "stores" && words[2] == "disk", len(words) == 2 && words[0] == "side_disk":
		kinds, ok = config.PlatformAttributes.Disk[words[len(words)-1]]
	}
	if !ok {
		return []config.Kind{config.OnLocal, config.OnSSH, config.OnGCE}
	}
	return kinds
}

// values validates the values that the agent's spec validation does not cover.
func (f *filler) values(d *document) {
	add := func(at string, value any, why, next string) {
		f.problems = append(f.problems, *invalid(at, value, why, next))
	}
	is := func(at string, value *string, check func(string) error, next string) {
		if value != nil {
			if err := check(*value); err != nil {
				add(at, *value, "this is "+err.Error(), next)
			}
		}
	}
	port := func(at string, value *int64) {
		if value != nil && (*value < 1 || *value > 65535) {
			add(at, *value, "this is not a port", "Use a number from 1 to 65535.")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Nodes)) {
		n, at := d.Nodes[name], "nodes."+name+"."
		if err := spec.CheckNode(name); err != nil {
			f.problems = append(f.problems, problem.Error{Field: "nodes." + name, What: "Invalid node name", Why: fmt.Sprintf("%q is %v", name, err),
				Next: "Use up to 63 lower-case letters, digits and dashes, starting and ending with a letter or digit."})
		}
		is(at+"user", n.User, spec.CheckUser, "Specify a user name on the machine, such as ops.")
		is(at+"address", n.Address, spec.CheckAddress, "Specify a host name or an IP address without a port, such as 10.0.0.1.")
		is(at+"cluster_address", n.ClusterAddress, spec.CheckClusterAddress, "Specify the IP address at which the other machines reach it, such as 10.0.0.1.")
		port(at+"port", n.Port)
	}
	if d.SSH != nil {
		is("ssh.user", d.SSH.User, spec.CheckUser, "Specify a user name on the machines, such as ops.")
		port("ssh.port", &d.SSH.Port)
	}
	port("ports.server", &d.Ports.Server)
	port("ports.http", &d.Ports.HTTP)
	port("ports.https", d.Ports.HTTPS)
	port("ports.dns", d.Ports.DNS)
	if len(d.Stores) == 0 {
		add("stores", "", "it is empty", "Omit it for a single store, or define at least one.")
	}
	const most = 64 << 10
	for i, s := range d.Stores {
		at := "stores." + strconv.Itoa(i)
		f.device(at+".disk", s.Disk.Match, s.Disk.Wipe)
		if s.Disk.SizeGB < 1 || s.Disk.SizeGB > most {
			add(at+".disk.size_gb", s.Disk.SizeGB, "this is not a valid disk size", fmt.Sprintf("Use a number of GiB from 1 to %d.", most))
		}
		if s.FileSystem != spec.Ext4 && s.FileSystem != spec.XFS {
			add(at+".filesystem", s.FileSystem, "this value is not supported", "Use one of ext4, xfs.")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Nodes)) {
		for i, own := range d.Nodes[name].Stores {
			f.device(fmt.Sprintf("nodes.%s.stores.%d", name, i), own.Match, own.Wipe)
		}
		if own := d.Nodes[name].SideDisk; own != nil {
			f.device("nodes."+name+".side_disk", own.Match, own.Wipe)
		}
	}
	f.device("side_disk", d.SideDisk.Match, d.SideDisk.Wipe)
	if d.SideDisk.SizeGB < spec.MinSideDiskGB {
		add("side_disk.size_gb", d.SideDisk.SizeGB, fmt.Sprintf("a side disk needs at least %d GiB, to hold the log for as long as the data disk may hang", spec.MinSideDiskGB),
			fmt.Sprintf("Set it to %d or more, or omit it.", spec.MinSideDiskGB))
	}
}

// device validates the match and wipe attributes of a disk.
func (f *filler) device(at string, match *config.Match, wipe *config.Wipe) {
	given := map[string]*string{}
	if match != nil {
		given = map[string]*string{"match.name": match.Name, "match.serial": match.Serial, "match.wwn": match.WWN, "match.by_id": match.ByID}
		if match.SizeBytes != nil && *match.SizeBytes < 1 {
			f.problems = append(f.problems, *invalid(at+".match.size_bytes", *match.SizeBytes, "this is not a valid size", "Write the exact size in bytes, or omit it."))
		}
	}
	if wipe != nil {
		given["wipe.type"], given["wipe.uuid"] = &wipe.Type, &wipe.UUID
	}
	for name, text := range given {
		if text != nil && strings.TrimSpace(*text) == "" {
			f.problems = append(f.problems, *invalid(at+"."+name, *text, "this is empty", "Set a value, or omit the attribute."))
		}
	}
}

// nodes runs the agent's validation on each node's spec, using placeholder machines.
func (f *filler) nodes(d spec.Cluster) {
	machines := map[string]platform.Machine{}
	for i, name := range d.Names() {
		m := platform.Machine{Name: name, Address: fmt.Sprintf("127.0.%d.%d", 1+i/250, 1+i%250), SideDisk: platform.Directory{Path: "/side"}}
		for i := range d.Stores {
			m.Stores = append(m.Stores, platform.Directory{Path: "/data" + strconv.Itoa(i)})
		}
		machines[name] = m
	}
	seen := map[string]bool{}
	for _, name := range d.Names() {
		s, ok := d.NodeSpec(uuid.Nil.String(), name, machines)
		if !ok {
			continue // unreachable: every node has a placeholder machine
		}
		p, refused := errors.AsType[*agentapi.Error](s.ValidateSecured())
		if !refused {
			continue
		}
		at := strings.TrimPrefix(p.Field, "cluster.")
		if own := "nodes." + name + "." + at; f.lines[own] > 0 {
			at = own
		}
		if !seen[at] {
			seen[at] = true
			f.problems = append(f.problems, problem.Error{Field: at, What: "Invalid value", Why: strings.Replace(p.Why, p.Field, at, 1), Next: p.Next})
		}
	}
}
