// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"encoding/base64"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
)

// TestLateDiskIsNoLoss runs the script of a new machine with stand-ins for lsblk, and for the commands that read sysfs.
func TestLateDiskIsNoLoss(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires Linux")
	}
	const (
		boot      = `{"kname":"sda","type":"disk","pkname":null,"size":50},{"kname":"sda1","type":"part","pkname":"sda","size":49,"mountpoint":"/"},{"kname":"sda2","type":"part","pkname":"sda","size":1}`
		side      = `{"kname":"sdb","type":"disk","size":25,"ro":false}`
		data      = `{"kname":"sdc","type":"disk","size":10,"model":"nvme_card-pd","serial":"vol0123","wwn":"0x5a"}`
		nvme      = `{"kname":"nvme0n2","type":"disk","size":10,"model":"MSFT NVMe Accelerator v1.0"}` // namespace 5
		ephemeral = `{"kname":"nvme1n1","type":"disk","size":100,"model":"Amazon EC2 NVMe Instance Storage"}`
		// Azure's temporary disk has a partition, which is not mounted early in a boot.
		temporary = `{"kname":"sdd","type":"disk","size":100},{"kname":"sdd1","type":"part","pkname":"sdd","size":99}`
		// Without its partition, only the controller tells the temporary disk from a data disk.
		erased     = `{"kname":"sde","type":"disk","size":100,"vendor":"Msft    ","model":"Virtual Disk    "}`
		erasedGen1 = `{"kname":"sdf","type":"disk","size":100,"vendor":"Msft    ","model":"Virtual Disk    "}`
		erasedPart = `{"kname":"sde1","type":"part","pkname":"sde","size":99}`
		managed    = `{"kname":"sdg","type":"disk","size":10,"vendor":"Msft    ","model":"Virtual Disk    "}`
		volume     = `{"kname":"dm-0","name":"vault","type":"crypt","pkname":"sdc","size":10}`

		vmbus = "../devices/LNXSYSTM:00/LNXSYBUS:00/ACPI0004:00/VMBUS:00/"
		paths = vmbus + "f8b3781a-1e82-4818-a1c3-63d806ec15bb/host0/target0:0:0/0:0:0:1/block/sde " +
			vmbus + "00000000-0001-8899-0000-000000000000/host3/target3:0:1/3:0:1:0/block/sdf " +
			vmbus + "f8b3781b-1e82-4818-a1c3-63d806ec15bb/host1/target1:0:0/1:0:0:10/block/sdg"
	)
	c := platform.Cluster{Stores: []platform.Disk{{SizeBytes: 10}}, SideDisk: platform.Disk{SizeBytes: 25}}
	by := func(m agentapi.DiskMatch) platform.Device { return platform.Device{Match: m} }
	for name, tc := range map[string]struct {
		store   platform.Device
		devices []string
		want    bool
	}{
		"only the boot disk":                  {devices: []string{boot}},
		"only the side disk":                  {devices: []string{boot, side}},
		"the side disk has its name":          {store: by(agentapi.DiskMatch{Name: "sdb"}), devices: []string{boot, side}},
		"a blank disk is attached":            {devices: []string{boot, side, data}, want: true},
		"an instance store":                   {devices: []string{boot, side, ephemeral}},
		"an instance store, by consent":       {store: platform.Device{AllowEphemeral: true}, devices: []string{boot, side, ephemeral}, want: true},
		"its volume":                          {store: by(agentapi.DiskMatch{EBSVolumeID: "vol-0123"}), devices: []string{data}, want: true},
		"another volume":                      {store: by(agentapi.DiskMatch{EBSVolumeID: "vol-4567"}), devices: []string{side, data}},
		"its serial number":                   {store: by(agentapi.DiskMatch{Serial: "vol0123"}), devices: []string{data}, want: true},
		"another WWN":                         {store: by(agentapi.DiskMatch{WWN: "0x5b"}), devices: []string{side, data}},
		"its serial number, but not its size": {store: by(agentapi.DiskMatch{Serial: "vol0123", SizeBytes: 25}), devices: []string{side, data}},
		"a link to no block device":           {store: by(agentapi.DiskMatch{Link: "/dev/null"}), devices: []string{side, data}},
		"an unmounted temporary disk":         {store: by(agentapi.DiskMatch{AzureLUN: "0"}), devices: []string{boot, side, temporary}},
		"an unnamed partition":                {store: by(agentapi.DiskMatch{Name: "sdb"}), devices: []string{boot, side, temporary}},
		"a named partition":                   {store: by(agentapi.DiskMatch{Name: "sdd1"}), devices: []string{boot, side, temporary}, want: true},
		"a disk at its LUN":                   {store: by(agentapi.DiskMatch{AzureLUN: "10"}), devices: []string{boot, side, temporary, managed}, want: true},
		"a spare disk at another LUN":         {store: by(agentapi.DiskMatch{AzureLUN: "0"}), devices: []string{boot, side, temporary, managed}},
		"a temporary disk":                    {devices: []string{boot, side, erased}},
		"a temporary disk, by consent":        {store: platform.Device{AllowEphemeral: true}, devices: []string{boot, side, erased}, want: true},
		"a temporary disk at LUN 1":           {store: by(agentapi.DiskMatch{AzureLUN: "1"}), devices: []string{boot, side, erased}},
		"a temporary disk at LUN 0":           {store: by(agentapi.DiskMatch{AzureLUN: "0"}), devices: []string{boot, side, erasedGen1}},
		"a temporary partition":               {store: by(agentapi.DiskMatch{Name: "sde1"}), devices: []string{boot, side, erased, erasedPart}},
		"an NVMe disk at its LUN":             {store: by(agentapi.DiskMatch{AzureLUN: "3"}), devices: []string{boot, side, nvme}, want: true},
		"an NVMe disk at another LUN":         {store: by(agentapi.DiskMatch{AzureLUN: "0"}), devices: []string{boot, side, nvme}},
		"a disk of its size":                  {store: by(agentapi.DiskMatch{SizeBytes: 10}), devices: []string{boot, side, data}, want: true},
		"a spare disk of another size":        {store: by(agentapi.DiskMatch{SizeBytes: 50}), devices: []string{boot, side, data}},
		"an instance store of its size":       {store: by(agentapi.DiskMatch{SizeBytes: 100}), devices: []string{boot, side, data, ephemeral}},
		"a partition of its size":             {store: by(agentapi.DiskMatch{SizeBytes: 99}), devices: []string{boot, side, data, temporary}},
		"its name and another's size":         {store: by(agentapi.DiskMatch{Name: "sdb", SizeBytes: 10}), devices: []string{boot, side, data}},
		"its name":                            {store: by(agentapi.DiskMatch{Name: "sdc"}), devices: []string{boot, side, data}, want: true},
		"a locked volume":                     {store: by(agentapi.DiskMatch{Name: "vault"}), devices: []string{boot, side, data}},
		"a locked volume, by path":            {store: by(agentapi.DiskMatch{Name: "/dev/mapper/holdfast-vault"}), devices: []string{boot, side, data}},
		"an open volume":                      {store: by(agentapi.DiskMatch{Name: "vault"}), devices: []string{boot, side, data, volume}, want: true},
		"lsblk prints nonsense":               {devices: []string{side, data, "{"}},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", attachedScript)
		lsblk := `echo '{"blockdevices":[` + strings.Join(tc.devices, ",") + `]}'`
		stubs := map[string]string{"lsblk": lsblk, "grep": "echo /sys/block/nvme0n2/nsid:5", "readlink": "echo " + paths, "cat": "exit 1"}
		cmd.Env = []string{"PATH=" + sshdtest.Stubs(t, stubs) + ":" + os.Getenv("PATH"), "LINKS=" + strings.Join(linksOf(tc.store.Match), "\n")}
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		err = parseAttached(out).check(c, platform.Node{Stores: []platform.Device{tc.store}})
		if tc.want && err != nil || !tc.want && !errors.Is(err, platform.ErrDiskAbsent) {
			t.Errorf("%s: got %v, want attached = %t", name, err, tc.want)
		}
	}
	linked := platform.Node{Stores: []platform.Device{by(agentapi.DiskMatch{ByID: "google-data"})}}
	links := "/dev/sdc /dev/disk/by-id/google-data\n/dev/dm-0 /dev/vg/data\n"
	found := parseAttached([]byte("holdfast: links=" + base64.StdEncoding.EncodeToString([]byte(links)) + "\n"))
	found.devices = []blockDevice{{Name: "sdc", Type: "loop", Size: 10}}
	if err := found.check(c, linked); err != nil {
		t.Errorf("the link exists: %v", err)
	}
	found.devices = []blockDevice{{Name: "sdb", Type: "disk", Size: 25}, {Name: "dm-0", Type: "lvm", Size: 10}}
	if err := found.check(c, platform.Node{Stores: []platform.Device{by(agentapi.DiskMatch{Name: "/dev/vg/data"})}}); err != nil {
		t.Errorf("the path of a volume exists: %v", err)
	}
	disks := []blockDevice{{Name: "sdb", Type: "disk", Size: 25}, {Name: "sdc", Type: "disk", Size: 10}}
	renamed := platform.Node{Stores: []platform.Device{by(agentapi.DiskMatch{Name: "sdb"})}, SideDisk: by(agentapi.DiskMatch{Link: "/dev/side"})}
	if err := (attached{devices: disks, links: map[string]string{"/dev/side": "sdb"}}).check(c, renamed); !errors.Is(err, platform.ErrDiskAbsent) {
		t.Errorf("the side disk has the name of the late disk, and a spare disk is attached: %v", err)
	}
	large := platform.Cluster{Stores: []platform.Disk{{SizeBytes: 100}}, SideDisk: platform.Disk{SizeBytes: 10}}
	if err := (attached{devices: disks}).check(large, platform.Node{}); !errors.Is(err, platform.ErrDiskAbsent) {
		t.Errorf("a spare disk is large enough only for a side disk: %v", err)
	}
	byPath := platform.Node{Stores: []platform.Device{by(agentapi.DiskMatch{Link: "/dev/disk/by-path/pci"})}}
	for model, want := range map[string]bool{"Amazon Elastic Block Store": true, "Amazon EC2 NVMe Instance Storage": false} {
		a := attached{devices: []blockDevice{{Name: "nvme1n1", Type: "disk", Size: 10, Model: model}}, links: map[string]string{"/dev/disk/by-path/pci": "nvme1n1"}}
		if err := a.check(c, byPath); (err == nil) != want {
			t.Errorf("the link leads to an %s: got %v, want attached = %t", model, err, want)
		}
	}
	atLUN := platform.Node{Stores: []platform.Device{by(agentapi.DiskMatch{AzureLUN: "0"})}}
	if err := (attached{devices: disks, links: map[string]string{"/dev/disk/azure/data/by-lun/0": "sdc"}}).check(c, atLUN); err != nil {
		t.Errorf("only Azure's link has the LUN: %v", err)
	}
	for _, lacks := range []bool{false, true} { // without Google's rules, the link never appears
		if err := (attached{devices: disks, lacksGoogleLinks: lacks}).check(c, linked); (err == nil) != lacks {
			t.Errorf("the link is missing, and lacksGoogleLinks is %t: %v", lacks, err)
		}
	}
}

// TestLateDiskAmongOthers checks matches with several fields, and disks that fit several matches.
func TestLateDiskAmongOthers(t *testing.T) {
	type match = agentapi.DiskMatch
	const byID, link = "/dev/disk/by-id/x", "/dev/data"
	disk := func(name string, size int64) blockDevice {
		return blockDevice{Name: name, Type: "disk", Size: size, Serial: "S"}
	}
	two := []blockDevice{disk("sdb", 100), disk("sdc", 100)}
	oneLarge := []blockDevice{disk("sdb", 100), disk("sdc", 25), disk("sdd", 25)}
	twoLarge := []blockDevice{disk("sdb", 100), disk("sdc", 100), disk("sdd", 25)}
	google := []match{{ByID: "google-a"}, {ByID: "google-b"}}
	for name, tc := range map[string]struct {
		stores  []match // of 100 bytes each
		side    match
		devices []blockDevice
		links   map[string]string
		want    bool
	}{
		"its name, but not its ID":   {stores: []match{{ByID: "x", Name: "sdb"}}, devices: two},
		"its name, but not its link": {stores: []match{{Link: link, Name: "sdb"}}, devices: two},
		"its ID, but not its name":   {stores: []match{{ByID: "x", Name: "sdb"}}, devices: two, links: map[string]string{byID: "sdc"}},
		"its ID, but not its link":   {stores: []match{{ByID: "x", Link: link}}, devices: two, links: map[string]string{byID: "sdb"}},
		"its ID, link and path": {stores: []match{{ByID: "x", Link: link, Name: "/dev/sdb"}}, devices: two,
			links: map[string]string{byID: "sdb", link: "sdb", "/dev/sdb": "sdb"}, want: true},
		"a shared serial number":                    {stores: []match{{Serial: "S", Name: "sdb"}}, side: match{Serial: "S", Name: "sdc"}, devices: two, want: true},
		"the side disk shares it, and has its name": {stores: []match{{Serial: "S", Name: "sdb"}}, devices: two[:1]},
		"a renamed side disk": {stores: []match{{Name: "sdb"}}, side: match{ByID: "x", Name: "sdc"}, devices: two,
			links: map[string]string{byID: "sdb"}},
		"one disk for two stores":           {stores: []match{{}, {}}, devices: oneLarge},
		"two disks for two stores":          {stores: []match{{}, {}}, devices: twoLarge, want: true},
		"the second store names the first":  {stores: []match{{}, {Name: "sdb"}}, devices: twoLarge, want: true},
		"one disk for two unresolvable IDs": {stores: google, devices: oneLarge},
		"two disks for unresolvable IDs":    {stores: google, devices: twoLarge, want: true},
	} {
		c, n := platform.Cluster{SideDisk: platform.Disk{SizeBytes: 25}}, platform.Node{SideDisk: platform.Device{Match: tc.side}}
		for _, m := range tc.stores {
			c.Stores, n.Stores = append(c.Stores, platform.Disk{SizeBytes: 100}), append(n.Stores, platform.Device{Match: m})
		}
		a := attached{devices: tc.devices, links: map[string]string{}, lacksGoogleLinks: true}
		for _, d := range disksOf(n) {
			for _, requested := range linksOf(d.Match) { // the script resolves no other link
				if target, ok := tc.links[requested]; ok {
					a.links[requested] = target
				}
			}
		}
		if err := a.check(c, n); tc.want && err != nil || !tc.want && !errors.Is(err, platform.ErrDiskAbsent) {
			t.Errorf("%s: got %v, want attached = %t", name, err, tc.want)
		}
	}
}
