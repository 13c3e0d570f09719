// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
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
	"Disk.disk_encryption_key.kms_key_name":           "immutable; a plan warns of another key",
	"Instance.disks.disk_encryption_key.kms_key_name": "as for other disks",
	"Disk.name":            "immutable; a disk with another name is not the node's",
	"Address.name":         "immutable; a reservation is identified by its description",
	"Address.description":  "immutable; any reservation protects the node's address",
	"Address.address_type": "immutable; only internal addresses are listed",
	"Address.purpose":      "immutable; a machine can use no address with another purpose",
}

// TestEveryFieldIsCompared changes each field that a request sets, one at a time, and expects a plan, a refusal or a warning.
func TestEveryFieldIsCompared(t *testing.T) {
	skipped := map[string]bool{}
	for _, variant := range []func(*model.Config){
		func(*model.Config) {},
		modeltest.WithSources,
		func(c *model.Config) {
			c.ByServiceAccount, c.External, c.BootDisk, c.BootSizeGB = true, true, "pd-ssd", 20
			c.KMSKey = "projects/p/locations/global/keyRings/r/cryptoKeys/k"
			c.Nodes["a"] = machines.Node{Zone: "us-east4-a", Subnetwork: "default", Address: "10.128.0.2"}
		},
	} {
		cfg := modeltest.Config()
		variant(&cfg)
		cfg = cfg.WithDefaults()
		c, cl := &Client{project: modeltest.Project}, modeltest.Cluster("a")
		want, was := cfg.Want(cl, cfg.NetworkPath()), modeltest.Applied(cfg, cl)
		node := want.Nodes[0]
		// check calls read with variants of row. read replaces the resource in what is observed.
		check := func(row proto.Message, read func(*model.Observed, proto.Message)) {
			differs := func(row proto.Message) bool {
				have := modeltest.Applied(cfg, cl)
				read(&have, row)
				p, err := model.PlanFor(want, have)
				return err != nil || !p.Empty() || len(want.TypeNotices(have)) > 0
			}
			if differs(row) {
				t.Fatalf("the unchanged resource differs: %v", row)
			}
			eachChange(row, string(row.ProtoReflect().Descriptor().Name()), func(field string, changed proto.Message) {
				if d, ok := changed.(*computepb.Disk); ok && field == "Disk.labels" && d.GetName() == node.Instance.Name &&
					(d.GetLabels()[model.LabelDisk] != model.BootRole || d.GetLabels()[model.LabelNode] != node.Name) {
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
		for k, f := range want.Firewalls {
			check(firewallRow(f), func(o *model.Observed, row proto.Message) {
				o.Firewalls = slices.Clone(o.Firewalls)
				o.Firewalls[k] = firewallOf(row.(*computepb.Firewall))
			})
		}
		check(addressRow(was.Reserved[0]), func(o *model.Observed, row proto.Message) {
			o.Reserved[0] = addressIn(row.(*computepb.Address))
		})
		for k, d := range was.Disks { // the last one is the boot disk
			if d.Role() == model.BootRole {
				if d.Kind.Type, d.SizeGB = cfg.BootDisk, cfg.BootSizeGB; cfg.BootDisk == "" {
					continue
				}
			}
			check(c.diskRow(d), func(o *model.Observed, row proto.Message) {
				o.Disks[k] = diskOf(row.(*computepb.Disk))
				o.Disks[k].Zone, o.Disks[k].Status, o.Disks[k].User, o.Disks[k].Used = d.Zone, d.Status, d.User, d.Used
			})
		}
		check(c.instanceRow(cfg, node.Instance), func(o *model.Observed, row proto.Message) {
			i, is := proto.CloneOf(row.(*computepb.Instance)), was.Instances[0]
			i.Zone, i.Status, i.Disks[0].Source = &is.Zone, &is.Status, &is.Name // as the API completes them
			nic := i.GetNetworkInterfaces()[0]
			nic.Network, nic.Subnetwork, nic.NetworkIP = cmp.Or(nic.Network, &is.Network), cmp.Or(nic.Subnetwork, &is.Subnetwork), cmp.Or(nic.NetworkIP, &is.Address)
			o.Instances[0] = instanceOf(i)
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
					if key.String() != model.LabelAddress { // not in the request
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

// A request for a machine names the key that each attached disk has, which is not the configured one for an older disk.
func TestAttachmentsNameTheirKeys(t *testing.T) {
	const older, configured = "projects/p/locations/global/keyRings/r/cryptoKeys/old", "projects/p/locations/global/keyRings/r/cryptoKeys/new"
	cfg, cl := modeltest.Config().WithDefaults(), modeltest.Cluster("a")
	cfg.KMSKey = older
	withoutMachine := modeltest.Applied(cfg, cl)
	withoutMachine.Instances = nil
	for i := range withoutMachine.Disks {
		withoutMachine.Disks[i].User = ""
	}
	cfg.KMSKey = configured
	for want, have := range map[string]model.Observed{configured: {}, older: withoutMachine} {
		todo, err := model.PlanFor(cfg.Want(cl, cfg.NetworkPath()), have)
		actions := todo.Actions()
		i := slices.IndexFunc(actions, func(a model.Action) bool { return a.Do == model.CreateInstance })
		if err != nil || i < 0 {
			t.Fatalf("no machine is created: %v", err)
		}
		var got []string
		for _, d := range new(Client).instanceRow(cfg, actions[i].Instance).GetDisks() {
			got = append(got, d.GetDiskEncryptionKey().GetKmsKeyName())
		}
		if !slices.Equal(got, []string{configured, want, want}) {
			t.Errorf("the boot, data and side disks have the keys %q, want %s for the last two", got, want)
		}
	}
}
