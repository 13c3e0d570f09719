// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// notCompared are the fields that are set and not compared, each with the reason.
var notCompared = map[string]string{
	"Instance.disks.boot":                             "a data disk cannot boot",
	"Instance.disks.device_name of the boot disk":     "nothing uses it",
	"Instance.disks.initialize_params":                "not returned; the boot disk's type, size and labels are compared below, and the image as metadata",
	"Instance.network_interfaces.access_configs.name": "has no effect",
	"Instance.network_interfaces.access_configs.type": "has one value for IPv4",
	"Disk.labels that identify a boot disk":           "without them the disk is not found; it is deleted with its machine anyway",
	"Disk.description":                                "immutable; it identifies a disk that has lost its labels",
	"Instance.description":                            "it identifies an instance that has lost its labels, and earlier releases set none",
	"Disk.name":                                       "immutable; a disk with another name is not the node's",
	"Address.name":                                    "immutable; a reservation is identified by its description",
	"Address.description":                             "immutable; any reservation protects the node's address",
	"Address.address_type":                            "immutable; only internal addresses are listed",
	"Address.purpose":                                 "immutable; a machine can use no address with another purpose",
}

// TestEveryFieldIsCompared changes each field that a request sets, one at a time, and expects a plan or a refusal.
func TestEveryFieldIsCompared(t *testing.T) {
	skipped := map[string]bool{}
	for _, variant := range []func(*Config){
		func(*Config) {},
		withSources,
		func(c *Config) {
			c.ByServiceAccount, c.External, c.BootDisk, c.BootSizeGB = true, true, "pd-ssd", 20
			c.Nodes["a"] = Node{Zone: "us-east4-a", Subnetwork: "default", Address: "10.128.0.2"}
		},
	} {
		cfg := testConfig()
		variant(&cfg)
		cfg = cfg.withDefaults()
		c, cl := &client{project: testProject}, testCluster("a")
		want, was := cfg.want(cl, cfg.network()), made(cfg, cl)
		node := want.nodes[0]
		// check calls read with variants of row. read replaces the resource in what is observed.
		check := func(row proto.Message, read func(*observed, proto.Message)) {
			differs := func(row proto.Message) bool {
				have := made(cfg, cl)
				read(&have, row)
				p, err := planFor(want, have)
				return err != nil || !p.empty()
			}
			if differs(row) {
				t.Fatalf("the unchanged resource differs: %v", row)
			}
			eachChange(row, string(row.ProtoReflect().Descriptor().Name()), func(field string, changed proto.Message) {
				if d, ok := changed.(*computepb.Disk); ok && field == "Disk.labels" && d.GetName() == node.instance.name &&
					(d.GetLabels()[labelDisk] != bootRole || d.GetLabels()[labelNode] != node.name) {
					field += " that identify a boot disk"
				}
				switch {
				case differs(changed):
				case notCompared[field] != "":
					skipped[field] = true
				default:
					t.Errorf("%s is set but not compared", field)
				}
			})
		}
		for k, f := range want.firewalls {
			check(firewallRow(f), func(o *observed, row proto.Message) {
				o.firewalls = slices.Clone(o.firewalls)
				o.firewalls[k] = firewallOf(row.(*computepb.Firewall))
			})
		}
		check(addressRow(was.reserved[0]), func(o *observed, row proto.Message) {
			o.reserved[0] = addressIn(row.(*computepb.Address))
		})
		for k, d := range was.disks { // the last one is the boot disk
			if d.role() == bootRole {
				if d.kind.Type, d.sizeGB = cfg.BootDisk, cfg.BootSizeGB; cfg.BootDisk == "" {
					continue
				}
			}
			check(c.diskRow(d), func(o *observed, row proto.Message) {
				o.disks[k] = diskOf(row.(*computepb.Disk))
				o.disks[k].zone, o.disks[k].status, o.disks[k].user, o.disks[k].used = d.zone, d.status, d.user, d.used
			})
		}
		check(c.instanceRow(cfg, node.instance), func(o *observed, row proto.Message) {
			i, is := proto.CloneOf(row.(*computepb.Instance)), was.instances[0]
			i.Zone, i.Status, i.Disks[0].Source = &is.zone, &is.status, &is.name // as the API completes them
			nic := i.GetNetworkInterfaces()[0]
			nic.Network, nic.Subnetwork, nic.NetworkIP = cmp.Or(nic.Network, &is.network), cmp.Or(nic.Subnetwork, &is.subnetwork), cmp.Or(nic.NetworkIP, &is.address)
			o.instances[0] = instanceOf(i)
		})
	}
	for _, field := range slices.Sorted(maps.Keys(notCompared)) {
		if !skipped[field] {
			t.Errorf("%s is compared or no longer set: remove it from notCompared", field)
		}
	}
}

// eachChange calls try with one copy of root per value that is set in it, in which that value is different.
func eachChange(root proto.Message, name string, try func(field string, changed proto.Message)) {
	other := func(v protoreflect.Value) protoreflect.Value {
		switch v := v.Interface().(type) {
		case bool:
			return protoreflect.ValueOfBool(!v)
		case int64:
			return protoreflect.ValueOfInt64(v - 1)
		case string:
			return protoreflect.ValueOfString(cmp.Or(map[string]string{"READ_WRITE": "READ_ONLY"}[v], v+"x"))
		}
		panic("no other value for " + v.String())
	}
	var walk func(m protoreflect.Message, prefix string)
	walk = func(m protoreflect.Message, prefix string) {
		fields := m.Descriptor().Fields()
		for n := range fields.Len() {
			fd := fields.Get(n)
			if !m.Has(fd) {
				continue
			}
			v, field := m.Get(fd), prefix+"."+string(fd.Name())
			if before, _, ok := strings.Cut(field, ".initialize_params."); ok {
				field = before + ".initialize_params"
			}
			if d, ok := m.Interface().(*computepb.AttachedDisk); ok && d.GetBoot() && fd.Name() == "device_name" {
				field += " of the boot disk"
			}
			vary := func(v protoreflect.Value, set func(protoreflect.Value)) {
				if inner, ok := v.Interface().(protoreflect.Message); ok {
					walk(inner, field)
					return
				}
				set(other(v))
				changed := proto.Clone(root)
				set(v)
				try(field, changed)
			}
			switch {
			case fd.IsList():
				for i := range v.List().Len() {
					vary(v.List().Get(i), func(to protoreflect.Value) { v.List().Set(i, to) })
				}
			case fd.IsMap():
				v.Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
					if key.String() != labelAddress { // not in the request
						vary(value, func(to protoreflect.Value) { v.Map().Set(key, to) })
					}
					return true
				})
			default:
				vary(v, func(to protoreflect.Value) { m.Set(fd, to) })
			}
		}
	}
	root = proto.Clone(root) // the original shares its values with what is wanted
	walk(root.ProtoReflect(), name)
}

// TestDriftIsRepaired changes resources through the API. The plan shows attribute, actual and wanted value, and an apply repairs them.
func TestDriftIsRepaired(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), testCluster("a")
	c.ensure(p, cl)
	const zone, machine = "us-east4-a", "orders-a"
	type change = func(*google, context.Context, *string) (*compute.Operation, error)
	patch := func(rule string, row *computepb.Firewall) change {
		row.Name = new("holdfast-orders-" + rule)
		return func(g *google, ctx context.Context, id *string) (*compute.Operation, error) {
			return g.firewalls.Patch(ctx, &computepb.PatchFirewallRequest{Project: testProject, Firewall: row.GetName(), RequestId: id, FirewallResource: row})
		}
	}
	for _, do := range []change{
		patch("nodes", &computepb.Firewall{SourceTags: []string{"web"}, Allowed: []*computepb.Allowed{{IPProtocol: new("udp"), Ports: []string{"8300", "8501"}}}}),
		patch("ssh", &computepb.Firewall{SourceTags: []string{"bastion"}}),
		func(g *google, ctx context.Context, id *string) (*compute.Operation, error) {
			return g.instances.SetScheduling(ctx, &computepb.SetSchedulingInstanceRequest{Project: testProject, Zone: zone, Instance: machine, RequestId: id,
				SchedulingResource: &computepb.Scheduling{AutomaticRestart: new(false)}})
		},
		func(g *google, ctx context.Context, id *string) (*compute.Operation, error) {
			return g.instances.SetDiskAutoDelete(ctx, &computepb.SetDiskAutoDeleteInstanceRequest{Project: testProject, Zone: zone, Instance: machine, RequestId: id, DeviceName: bootRole})
		},
	} {
		c.outOfBand("change", do)
	}
	repaired := func(p *Platform, steps ...string) {
		t.Helper()
		pending, err := p.Pending(t.Context(), cl)
		for _, want := range steps {
			if !slices.Contains(pending.Lines(), want) {
				t.Errorf("the plan lacks %q: %q, %v", want, pending.Lines(), err)
			}
		}
		c.ensure(p, cl)
		c.settled(p, cl)
	}
	repaired(c.open(func(c *Config) { c.Scopes, c.BootSizeGB = []string{defaultScope + ".read-only"}, 20 }),
		"change firewall rule holdfast-orders-nodes (protocols: udp → tcp; source tags: web → holdfast-orders)",
		"delete firewall rule holdfast-orders-ssh (source tags: bastion → (none))",
		"node a: set scheduling orders-a (automatic restart: false → true)",
		"node a: set auto-delete orders-a (boot disk: false → true)",
		"node a: grow disk orders-a (10 → 20 GB)",
		"node a: set service account orders-a (scopes: "+defaultScope+" → "+defaultScope+".read-only)")
	repaired(c.open(func(c *Config) { c.BootDisk = "pd-ssd" }), "node a: delete machine orders-a (boot disk type: pd-balanced → pd-ssd)")
}
