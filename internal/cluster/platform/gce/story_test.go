// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// TestPlan prints the plan for a cluster. The project initially contains nodes a and b as created from testConfig. Each
// input line modifies that state:
//
//	nothing
//	gone instance NODE | gone disk NODE ROLE | gone rule NAME
//	instance NODE [status=…] [type=…] [image=…] [zone=…] [subnetwork=…] [account=…] [label:K=V] [meta:K=V] [tag=…] [protected] [public] [cluster=ID]
//	disk NODE ROLE [status=…] [gb=…] [iops=…] [kind=…] [zone=…] [user=…] [label:K=V] [cluster=ID] [never-used] [destroying]
//	attached NODE ROLE [device=…] [autodelete] [gone]
//	boot NODE                      delete the machine but keep its boot disk
//	rule NAME [ports=…] [disabled] [foreign]
//	address NODE gone | address NODE foreign | address NODE ip=…
//	there local=NODES              start from a, b and c with these nodes on local SSDs; must come first
//	left NODE ROLE                 add a detached disk that the node used before
//	silent ZONES                   make the zones unresponsive, which hides their resources
//
// The commands are destroy and plan. The arguments of plan change the configuration: [nodes=a,b] [local=NODES] [type=…]
// [image=…] [gb=…] [iops=…] [stores=N] [account=…] [tags=…] [ssh=…] [key=… | key=none] [known=NODES] [label:K=V]
// [external] [protected] [address=…].
func TestPlan(t *testing.T) {
	datadriven.Walk(t, "testdata/plan", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			have := there(t, d)
			switch d.Cmd {
			case "plan":
				cfg, c := configured(t, d)
				p, err := planFor(cfg.want(c, cfg.network()), have)
				if err != nil {
					return refusal(err)
				}
				return planText(p)
			case "destroy":
				return destruction(have)
			}
			d.Fatalf(t, "%s is not known", d.Cmd)
			return ""
		})
	})
}

// planText formats a plan stage by stage.
func planText(p plan) string {
	var b strings.Builder
	write := func(t task) {
		who := "node " + t.node
		if t.node == "" {
			who = "firewall"
		}
		fmt.Fprintln(&b, who)
		for _, stage := range t.stages {
			var all []string
			for _, a := range stage {
				all = append(all, a.String())
			}
			fmt.Fprintln(&b, "  "+strings.Join(all, "\n  & "))
		}
	}
	for _, t := range p.parallel {
		write(t)
	}
	if len(p.serial) > 0 {
		fmt.Fprintln(&b, "then, one at a time:")
	}
	for _, t := range p.serial {
		write(t)
	}
	if len(p.late) > 0 {
		fmt.Fprintln(&b, "at last:")
	}
	for _, t := range p.late {
		write(t)
	}
	if b.Len() == 0 {
		return "nothing to do\n"
	}
	return b.String()
}

func refusal(err error) string { return "refused: " + strings.TrimSpace(err.Error()) + "\n" }

// destruction simulates a complete destroy, and returns the plans of its rounds.
func destruction(have observed) string {
	have = have.of(testID)
	var b strings.Builder
	if m := marks(have); !m.empty() {
		fmt.Fprint(&b, planText(m))
	}
	for i := 1; ; i++ {
		p := removal(have, destroyed)
		if p.empty() || i > 9 {
			return b.String()
		}
		fmt.Fprintf(&b, "round %d\n%s", i, planText(p))
		have = without(have, p)
	}
}

// without returns the resources that remain after the removal p.
func without(o observed, p plan) observed {
	gone := map[string]bool{}
	for _, t := range p.parallel {
		for _, stage := range t.stages {
			for _, a := range stage {
				switch a.do {
				case deleteInstance:
					gone["i"+a.name] = true
					for _, d := range a.instance.disks {
						if d.autoDelete {
							gone["d"+d.disk] = true
						}
					}
				case deleteDisk, waitDisk:
					gone["d"+a.name] = true
				case deleteFirewall:
					gone["f"+a.name] = true
				case releaseAddress:
					gone["a"+a.name] = true
				case waitInstance:
					gone["i"+a.name] = true
				}
			}
		}
	}
	o.instances = slices.DeleteFunc(slices.Clone(o.instances), func(i instance) bool { return gone["i"+i.name] })
	o.disks = slices.DeleteFunc(slices.Clone(o.disks), func(d disk) bool { return gone["d"+d.name] })
	o.firewalls = slices.DeleteFunc(slices.Clone(o.firewalls), func(f firewall) bool { return gone["f"+f.name] })
	o.reserved = slices.DeleteFunc(slices.Clone(o.reserved), func(a address) bool { return gone["a"+a.name] })
	return o
}

// configured returns the configuration that a command's arguments describe.
func configured(t *testing.T, d *datadriven.TestData) (Config, platform.Cluster) {
	t.Helper()
	cfg, c := testConfig().withDefaults(), testCluster("a", "b")
	each := func(f func(n *Node)) {
		for name, n := range cfg.Nodes {
			f(&n)
			cfg.Nodes[name] = n
		}
	}
	for _, arg := range d.CmdArgs {
		value := strings.Join(arg.Vals, ",")
		switch key := arg.Key; {
		case key == "known":
			for i := range c.Nodes {
				c.Nodes[i].Known = slices.Contains(arg.Vals, c.Nodes[i].Name)
			}
		case key == "nodes":
			c.Nodes = testCluster(arg.Vals...).Nodes
		case key == "local":
			setLocal(&cfg, arg.Vals)
		case key == "type":
			each(func(n *Node) { n.MachineType = value })
		case key == "image":
			each(func(n *Node) { n.Image = value })
		case key == "gb":
			c.Stores[0].SizeBytes = number(t, value) * gib
		case key == "iops":
			cfg.Stores = []DiskKind{{Type: "hyperdisk-balanced", IOPS: number(t, value), ThroughputMiBs: 140}}
		case key == "stores":
			c.Stores = slices.Repeat(c.Stores, int(number(t, value)))
		case key == "account":
			cfg.ServiceAccount = value
		case key == "tags":
			cfg.Tags = arg.Vals
		case key == "ssh":
			cfg.SSHRanges = slices.DeleteFunc(arg.Vals, func(v string) bool { return v == "none" })
		case key == "key":
			cfg.PublicKey = strings.TrimPrefix(value, "none")
		case key == "external":
			cfg.External = true
		case key == "protected":
			cfg.DeletionProtection = true
		case key == "network":
			cfg.Network = value
		case key == "address":
			each(func(n *Node) { n.Address = value })
		case key == "by-account":
			cfg.ByServiceAccount = true
		case strings.HasPrefix(key, "label:"):
			cfg.Labels = map[string]string{strings.TrimPrefix(key, "label:"): value}
		default:
			d.Fatalf(t, "%s is not known", key)
		}
	}
	return cfg, c
}

func number(t *testing.T, s string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// setLocal puts the stores of the given nodes on local SSDs, and selects a machine type that supports them.
func setLocal(cfg *Config, nodes []string) {
	for name, n := range cfg.Nodes {
		n.MachineType = "n2-standard-4"
		if slices.Contains(nodes, name) {
			n.DataDisk = "local-ssd"
		}
		cfg.Nodes[name] = n
	}
}

// made returns the resources that an apply of the configuration creates.
func made(cfg Config, c platform.Cluster) observed {
	var o observed
	want := cfg.want(c, cfg.network())
	for n, w := range want.nodes {
		i := w.instance
		i.status, i.id, i.address, i.network = "RUNNING", uint64(n+1), fmt.Sprintf("10.128.0.%d", n+2), cfg.network()
		i.subnetwork = "projects/holdfast-test/regions/" + regionOf(i.zone) + "/subnetworks/default"
		i.disks = append([]attachment{{device: bootRole, disk: i.name, boot: true, autoDelete: true}}, i.disks...)
		o.instances = append(o.instances, i)
		boot := disk{name: i.name, zone: i.zone, labels: with(i.labels, labelDisk, bootRole), kind: DiskKind{Type: cmp.Or(i.bootType, "pd-balanced")}, sizeGB: cmp.Or(i.bootGB, 10)}
		for k, d := range append(slices.Clone(w.disks), boot) {
			d.status, d.user, d.used = "READY", i.name, true
			if k == 0 {
				d.labels = with(d.labels, labelAddress, addressLabel(i.address))
			}
			o.disks = append(o.disks, d)
		}
	}
	for _, i := range o.instances {
		o.reserved = append(o.reserved, address{name: addressName("orders", i.node()), region: regionOf(i.zone), ip: i.address, subnetwork: i.subnetwork, cluster: c.ID, node: i.node(), zone: i.zone})
	}
	o.allReserved = o.reserved
	o.firewalls = want.firewalls
	return o
}

// there returns the resources that the input describes.
func there(t *testing.T, d *datadriven.TestData) observed {
	t.Helper()
	o := made(testConfig().withDefaults(), testCluster("a", "b"))
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		switch words[0] {
		case "nothing":
			o = observed{}
		case "there":
			cfg := testConfig().withDefaults()
			setLocal(&cfg, strings.Split(strings.TrimPrefix(words[1], "local="), ","))
			o = made(cfg, testCluster("a", "b", "c"))
		case "left":
			was := made(testConfig().withDefaults(), testCluster(words[1]))
			for _, d := range was.disks {
				if d.role() == words[2] {
					d.user = ""
					o.disks = append(o.disks, d)
				}
			}
		case "gone":
			remove(&o, words[1], words[2:])
		case "instance":
			editInstance(t, &o, words[1], words[2:])
		case "disk":
			editDisk(t, &o, words[1], words[2], words[3:])
		case "attached":
			editAttachment(&o, words[1], words[2], words[3:])
		case "boot":
			i := instanceName("orders", words[1])
			for k := range o.disks {
				if o.disks[k].name == i {
					o.disks[k].user = ""
				}
			}
			o.instances = slices.DeleteFunc(o.instances, func(x instance) bool { return x.name == i })
			free(&o, i)
		case "rule":
			editRule(t, &o, words[1], words[2:])
		case "address":
			editAddress(&o, words[1], words[2])
		case "silent":
			hide(&o, words[1:])
		default:
			d.Fatalf(t, "%s is not known", line)
		}
	}
	return o
}

// editAddress changes the reservation of a node's address.
func editAddress(o *observed, node, word string) {
	o.reserved = slices.Clone(o.reserved)
	k := slices.IndexFunc(o.reserved, func(a address) bool { return a.node == node })
	ip, other := strings.CutPrefix(word, "ip=")
	switch {
	case other:
		o.reserved[k].ip = ip
	case word == "foreign":
		o.reserved[k].cluster, o.reserved[k].node, o.reserved[k].zone = "", "", ""
	default:
		o.reserved = slices.Delete(o.reserved, k, k+1)
	}
	o.allReserved = o.reserved
}

// hide makes zones unresponsive and removes their resources from o.
func hide(o *observed, zones []string) {
	o.unresponsive = zones
	o.instances = slices.DeleteFunc(o.instances, func(i instance) bool { return slices.Contains(zones, i.zone) })
	o.disks = slices.DeleteFunc(o.disks, func(d disk) bool { return slices.Contains(zones, d.zone) })
}

// free detaches all disks from the named machine.
func free(o *observed, name string) {
	for k := range o.disks {
		if o.disks[k].user == name {
			o.disks[k].user = ""
		}
	}
}

func remove(o *observed, what string, words []string) {
	switch what {
	case "instance":
		name := instanceName("orders", words[0])
		o.instances = slices.DeleteFunc(o.instances, func(i instance) bool { return i.name == name })
		o.disks = slices.DeleteFunc(o.disks, func(d disk) bool { return d.name == name })
		free(o, name)
	case "disk":
		name := diskName("orders", words[0], words[1])
		o.disks = slices.DeleteFunc(o.disks, func(d disk) bool { return d.name == name })
		for k := range o.instances {
			o.instances[k].disks = slices.DeleteFunc(o.instances[k].disks, func(a attachment) bool { return a.disk == name })
		}
	case "rule":
		o.firewalls = slices.DeleteFunc(o.firewalls, func(f firewall) bool { return f.name == "holdfast-orders-"+words[0] })
	}
}

func editInstance(t *testing.T, o *observed, node string, words []string) {
	for k := range o.instances {
		i := &o.instances[k]
		if i.name != instanceName("orders", node) {
			continue
		}
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch {
			case key == "status":
				i.status = value
			case key == "type":
				i.machineType = value
			case key == "image":
				i.image = value
				i.metadata = with(i.metadata, metaImage, value)
			case key == "zone":
				i.zone = value
			case key == "subnetwork":
				i.subnetwork = value
			case key == "account":
				i.account = value
			case key == "tag":
				i.tags = append(slices.Clone(i.tags), value)
			case key == "protected":
				i.protected = true
			case key == "local-ssd":
				i.ssds = 1
			case key == "public":
				i.public = true
			case key == "cluster":
				i.labels = with(i.labels, labelCluster, value)
			case strings.HasPrefix(key, "label:"):
				i.labels = with(i.labels, key[6:], value)
			case strings.HasPrefix(key, "meta:"):
				i.metadata = with(i.metadata, key[5:], value)
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}

func editDisk(t *testing.T, o *observed, node, role string, words []string) {
	for k := range o.disks {
		d := &o.disks[k]
		if d.name != diskName("orders", node, role) {
			continue
		}
		d.labels = maps.Clone(d.labels)
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch {
			case key == "status":
				d.status = value
			case key == "gb":
				d.sizeGB = number(t, value)
			case key == "iops":
				d.kind.IOPS = number(t, value)
			case key == "kind":
				d.kind.Type = value
			case key == "zone":
				d.zone = value
			case key == "user":
				d.user = value
			case key == "node":
				d.labels[labelNode] = value
			case key == "cluster":
				d.labels[labelCluster] = value
			case key == "never-used":
				d.used = false
				delete(d.labels, labelAddress)
			case key == "destroying":
				d.labels[labelState] = destroying
			case strings.HasPrefix(key, "label:"):
				d.labels[key[6:]] = value
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}

func editAttachment(o *observed, node, role string, words []string) {
	for k := range o.instances {
		i := &o.instances[k]
		if i.name != instanceName("orders", node) {
			continue
		}
		i.disks = slices.Clone(i.disks)
		for n := range i.disks {
			if i.disks[n].device != role {
				continue
			}
			for _, w := range words {
				key, value, _ := strings.Cut(w, "=")
				switch key {
				case "device":
					i.disks[n].device = value
				case "autodelete":
					i.disks[n].autoDelete = true
				case "gone":
					i.disks[n].disk = ""
					for m := range o.disks {
						if o.disks[m].name == diskName("orders", node, role) {
							o.disks[m].user = ""
						}
					}
				}
			}
		}
		i.disks = slices.DeleteFunc(i.disks, func(a attachment) bool { return a.disk == "" })
	}
}

func editRule(t *testing.T, o *observed, name string, words []string) {
	o.firewalls = slices.Clone(o.firewalls)
	for k := range o.firewalls {
		f := &o.firewalls[k]
		if f.name != "holdfast-orders-"+name {
			continue
		}
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch key {
			case "ports":
				f.ports = strings.Split(value, ",")
			case "disabled":
				f.disabled = true
			case "foreign":
				f.description = "somebody's"
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}
