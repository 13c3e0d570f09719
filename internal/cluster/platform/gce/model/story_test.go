// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
)

// TestPlan prints the plan for a cluster. The project initially contains nodes a and b as created from Config. Each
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
				p, err := model.PlanFor(cfg.Want(c, cfg.NetworkPath()), have)
				if err != nil {
					return modeltest.Refusal(err)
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
func planText(p model.Plan) string {
	var b strings.Builder
	write := func(t model.Task) {
		who := "node " + t.Node
		if t.Node == "" {
			who = "firewall"
		}
		fmt.Fprintln(&b, who)
		for _, stage := range t.Stages {
			var all []string
			for _, a := range stage {
				all = append(all, a.String())
			}
			fmt.Fprintln(&b, "  "+strings.Join(all, "\n  & "))
		}
	}
	for _, t := range slices.Concat(p.Parallel, p.Logins) {
		write(t)
	}
	if len(p.Serial) > 0 {
		fmt.Fprintln(&b, "then, one at a time:")
	}
	for _, t := range p.Serial {
		write(t)
	}
	if len(p.Late)+len(p.Narrow) > 0 {
		fmt.Fprintln(&b, "at last:")
	}
	for _, t := range slices.Concat(p.Late, p.Narrow) {
		write(t)
	}
	if b.Len() == 0 {
		return "nothing to do\n"
	}
	return b.String()
}

// destruction simulates a complete destroy, and returns the plans of its rounds.
func destruction(have model.Observed) string {
	have = have.Of(modeltest.ClusterID)
	var b strings.Builder
	if m := model.MarkDestroying(have); !m.Empty() {
		fmt.Fprint(&b, planText(m))
	}
	for i := 1; ; i++ {
		p := model.Removal(have, model.Destroyed)
		if p.Empty() || i > 9 {
			return b.String()
		}
		fmt.Fprintf(&b, "round %d\n%s", i, planText(p))
		have = without(have, p)
	}
}

// without returns the resources that remain after the removal p.
func without(o model.Observed, p model.Plan) model.Observed {
	gone := map[string]bool{}
	for _, t := range p.Parallel {
		for _, stage := range t.Stages {
			for _, a := range stage {
				switch a.Do {
				case model.DeleteInstance:
					gone["i"+a.Name] = true
					for _, d := range a.Instance.Disks {
						if d.AutoDelete {
							gone["d"+d.Disk] = true
						}
					}
				case model.DeleteDisk, model.WaitDisk:
					gone["d"+a.Name] = true
				case model.DeleteFirewall:
					gone["f"+a.Name] = true
				case model.ReleaseAddress:
					gone["a"+a.Name] = true
				case model.WaitInstance:
					gone["i"+a.Name] = true
				}
			}
		}
	}
	o.Instances = slices.DeleteFunc(slices.Clone(o.Instances), func(i model.Instance) bool { return gone["i"+i.Name] })
	o.Disks = slices.DeleteFunc(slices.Clone(o.Disks), func(d model.Disk) bool { return gone["d"+d.Name] })
	o.Firewalls = slices.DeleteFunc(slices.Clone(o.Firewalls), func(f model.Firewall) bool { return gone["f"+f.Name] })
	o.Reserved = slices.DeleteFunc(slices.Clone(o.Reserved), func(a model.Address) bool { return gone["a"+a.Name] })
	return o
}

// configured returns the configuration that a command's arguments describe.
func configured(t *testing.T, d *datadriven.TestData) (model.Config, platform.Cluster) {
	t.Helper()
	cfg, c := modeltest.Config().WithDefaults(), modeltest.Cluster("a", "b")
	each := func(f func(n *machines.Node)) {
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
			c.Nodes = modeltest.Cluster(arg.Vals...).Nodes
		case key == "local":
			setLocal(&cfg, arg.Vals)
		case key == "type":
			each(func(n *machines.Node) { n.MachineType = value })
		case key == "image":
			each(func(n *machines.Node) { n.Image = value })
		case key == "gb":
			c.Stores[0].SizeBytes = number(t, value) * model.GiB
		case key == "iops":
			cfg.Stores = []machines.Disk{{Type: "hyperdisk-balanced", IOPS: number(t, value), ThroughputMiBs: 140}}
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
			each(func(n *machines.Node) { n.Address = value })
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
func setLocal(cfg *model.Config, nodes []string) {
	for name, n := range cfg.Nodes {
		n.MachineType = "n2-standard-4"
		if slices.Contains(nodes, name) {
			n.DataDisk = "local-ssd"
		}
		cfg.Nodes[name] = n
	}
}

// there returns the resources that the input describes.
func there(t *testing.T, d *datadriven.TestData) model.Observed {
	t.Helper()
	o := modeltest.Applied(modeltest.Config().WithDefaults(), modeltest.Cluster("a", "b"))
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		switch words[0] {
		case "nothing":
			o = model.Observed{}
		case "there":
			cfg := modeltest.Config().WithDefaults()
			setLocal(&cfg, strings.Split(strings.TrimPrefix(words[1], "local="), ","))
			o = modeltest.Applied(cfg, modeltest.Cluster("a", "b", "c"))
		case "left":
			was := modeltest.Applied(modeltest.Config().WithDefaults(), modeltest.Cluster(words[1]))
			for _, d := range was.Disks {
				if d.Role() == words[2] {
					d.User = ""
					o.Disks = append(o.Disks, d)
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
			i := model.InstanceName("orders", words[1])
			for k := range o.Disks {
				if o.Disks[k].Name == i {
					o.Disks[k].User = ""
				}
			}
			o.Instances = slices.DeleteFunc(o.Instances, func(x model.Instance) bool { return x.Name == i })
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
func editAddress(o *model.Observed, node, word string) {
	o.Reserved = slices.Clone(o.Reserved)
	k := slices.IndexFunc(o.Reserved, func(a model.Address) bool { return a.Node == node })
	ip, other := strings.CutPrefix(word, "ip=")
	switch {
	case other:
		o.Reserved[k].IP = ip
	case word == "foreign":
		o.Reserved[k].Cluster, o.Reserved[k].Node, o.Reserved[k].Zone = "", "", ""
	default:
		o.Reserved = slices.Delete(o.Reserved, k, k+1)
	}
	o.AllReserved = o.Reserved
}

// hide makes zones unresponsive and removes their resources from o.
func hide(o *model.Observed, zones []string) {
	o.Unresponsive = zones
	o.Instances = slices.DeleteFunc(o.Instances, func(i model.Instance) bool { return slices.Contains(zones, i.Zone) })
	o.Disks = slices.DeleteFunc(o.Disks, func(d model.Disk) bool { return slices.Contains(zones, d.Zone) })
}

// free detaches all disks from the named machine.
func free(o *model.Observed, name string) {
	for k := range o.Disks {
		if o.Disks[k].User == name {
			o.Disks[k].User = ""
		}
	}
}

func remove(o *model.Observed, what string, words []string) {
	switch what {
	case "instance":
		name := model.InstanceName("orders", words[0])
		o.Instances = slices.DeleteFunc(o.Instances, func(i model.Instance) bool { return i.Name == name })
		o.Disks = slices.DeleteFunc(o.Disks, func(d model.Disk) bool { return d.Name == name })
		free(o, name)
	case "disk":
		name := model.DiskName("orders", words[0], words[1])
		o.Disks = slices.DeleteFunc(o.Disks, func(d model.Disk) bool { return d.Name == name })
		for k := range o.Instances {
			o.Instances[k].Disks = slices.DeleteFunc(o.Instances[k].Disks, func(a model.Attachment) bool { return a.Disk == name })
		}
	case "rule":
		o.Firewalls = slices.DeleteFunc(o.Firewalls, func(f model.Firewall) bool { return f.Name == "holdfast-orders-"+words[0] })
	}
}

func editInstance(t *testing.T, o *model.Observed, node string, words []string) {
	for k := range o.Instances {
		i := &o.Instances[k]
		if i.Name != model.InstanceName("orders", node) {
			continue
		}
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch {
			case key == "status":
				i.Status = value
			case key == "type":
				i.MachineType = value
			case key == "image":
				i.Image = value
				i.Metadata = model.With(i.Metadata, model.MetaImage, value)
			case key == "zone":
				i.Zone = value
			case key == "subnetwork":
				i.Subnetwork = value
			case key == "account":
				i.Account = value
			case key == "tag":
				i.Tags = append(slices.Clone(i.Tags), value)
			case key == "protected":
				i.Protected = true
			case key == "local-ssd":
				i.SSDs = 1
			case key == "public":
				i.Public = true
			case key == "cluster":
				i.Labels = model.With(i.Labels, model.LabelCluster, value)
			case strings.HasPrefix(key, "label:"):
				i.Labels = model.With(i.Labels, key[6:], value)
			case strings.HasPrefix(key, "meta:"):
				i.Metadata = model.With(i.Metadata, key[5:], value)
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}

func editDisk(t *testing.T, o *model.Observed, node, role string, words []string) {
	for k := range o.Disks {
		d := &o.Disks[k]
		if d.Name != model.DiskName("orders", node, role) {
			continue
		}
		d.Labels = maps.Clone(d.Labels)
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch {
			case key == "status":
				d.Status = value
			case key == "gb":
				d.SizeGB = number(t, value)
			case key == "iops":
				d.Kind.IOPS = number(t, value)
			case key == "kind":
				d.Kind.Type = value
			case key == "zone":
				d.Zone = value
			case key == "user":
				d.User = value
			case key == "node":
				d.Labels[model.LabelNode] = value
			case key == "cluster":
				d.Labels[model.LabelCluster] = value
			case key == "never-used":
				d.Used = false
				delete(d.Labels, model.LabelAddress)
			case key == "destroying":
				d.Labels[model.LabelState] = model.Destroying
			case strings.HasPrefix(key, "label:"):
				d.Labels[key[6:]] = value
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}

func editAttachment(o *model.Observed, node, role string, words []string) {
	for k := range o.Instances {
		i := &o.Instances[k]
		if i.Name != model.InstanceName("orders", node) {
			continue
		}
		i.Disks = slices.Clone(i.Disks)
		for n := range i.Disks {
			if i.Disks[n].Device != role {
				continue
			}
			for _, w := range words {
				key, value, _ := strings.Cut(w, "=")
				switch key {
				case "device":
					i.Disks[n].Device = value
				case "autodelete":
					i.Disks[n].AutoDelete = true
				case "gone":
					i.Disks[n].Disk = ""
					for m := range o.Disks {
						if o.Disks[m].Name == model.DiskName("orders", node, role) {
							o.Disks[m].User = ""
						}
					}
				}
			}
		}
		i.Disks = slices.DeleteFunc(i.Disks, func(a model.Attachment) bool { return a.Disk == "" })
	}
}

func editRule(t *testing.T, o *model.Observed, name string, words []string) {
	o.Firewalls = slices.Clone(o.Firewalls)
	for k := range o.Firewalls {
		f := &o.Firewalls[k]
		if f.Name != "holdfast-orders-"+name {
			continue
		}
		for _, w := range words {
			key, value, _ := strings.Cut(w, "=")
			switch key {
			case "ports":
				f.Ports = slices.Repeat(strings.Split(value, ","), len(f.Protocols))
			case "protocols":
				f.Protocols = strings.Split(value, ",")
			case "disabled":
				f.Disabled = true
			case "foreign":
				f.Description = "somebody's"
			default:
				t.Fatalf("%s is not known", w)
			}
		}
	}
}
