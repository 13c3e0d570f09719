// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	_ "embed" // the script
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/clouddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A machine without the cluster's data proves no loss, because its disks may be attached later. The evidence is that other
// disks have taken their places. A new machine has no agent to select them, and a plan installs nothing, so lsblk lists them.

//go:embed script/attached.sh
var attachedScript string

// blockDevice is a row of lsblk's output.
type blockDevice struct {
	Name       string `json:"kname"`
	Parent     string `json:"pkname"`
	MappedName string `json:"name"` // differs from Name for a device-mapper device
	Type       string `json:"type"`
	Size       int64  `json:"size"`
	ReadOnly   bool   `json:"ro"`
	MountPoint string `json:"mountpoint"`
	Vendor     string `json:"vendor"`
	Model      string `json:"model"`
	Serial     string `json:"serial"`
	WWN        string `json:"wwn"`
}

// attached lists the block devices of a machine, and those of the requested links that exist.
type attached struct {
	devices    []blockDevice
	links      map[string]string // the kernel's name of each link's device
	namespaces []string          // of the NVMe disks, as the script prints them
	devPaths   []string          // the targets of the links in /sys/block
	assetTag   string
	// lacksGoogleLinks is set if the machine has no link of Google's udev rules. The agent then derives their names itself.
	lacksGoogleLinks bool
}

// CheckAttached implements platform.Foreign.
func (p *Platform) CheckAttached(ctx context.Context, c platform.Cluster) error {
	servers := map[string]platform.Node{}
	for _, n := range c.Nodes {
		if n.Client {
			continue
		}
		if p.nodes[n.Name] == nil {
			return nodeError{n.Name, errNoMachine}
		}
		servers[n.Name] = n
	}
	absent := p.each(ctx, names(servers), func(n *node) error {
		var links []string
		for _, d := range disksOf(servers[n.name]) {
			links = append(links, linksOf(d.Match)...)
		}
		result, err := n.host.Run(ctx, sshhost.Command{What: "listing the disks", Script: attachedScript, Root: true, Idempotent: true,
			Env: map[string]string{"LINKS": strings.Join(links, "\n"), "LC_ALL": "C"}, Timeout: inspectTimeout, OutputLimit: inspectOutputLimit})
		if err != nil {
			return err
		}
		return parseAttached(result.Stdout).check(c, servers[n.name])
	})
	return absent.join(len(servers))
}

// parseAttached parses the output of attachedScript. What cannot be parsed counts as not attached.
func parseAttached(out []byte) (a attached) {
	said := sshhost.Answer(out)
	a.links = map[string]string{}
	if links, err := base64.StdEncoding.DecodeString(said["links"]); err == nil {
		for line := range strings.SplitSeq(string(links), "\n") {
			if device, link, ok := strings.Cut(line, " "); ok {
				a.links[link] = strings.TrimPrefix(device, "/dev/")
			}
		}
	}
	a.lacksGoogleLinks = said["google"] == "no"
	a.namespaces, a.devPaths, a.assetTag = strings.Fields(said["namespaces"]), strings.Fields(said["paths"]), said["asset"]
	var list struct {
		Devices []blockDevice `json:"blockdevices"`
	}
	if text, err := base64.StdEncoding.DecodeString(said["devices"]); err == nil && json.Unmarshal(text, &list) == nil {
		a.devices = list.Devices
	}
	return a
}

// disksOf returns the data disks and the side disk of a server.
func disksOf(n platform.Node) []platform.Device { return append(slices.Clone(n.Stores), n.SideDisk) }

// linksOf returns the paths that the script must resolve for m.
func linksOf(m agentapi.DiskMatch) (links []string) {
	if path.IsAbs(m.Name) {
		links = append(links, m.Name)
	}
	if m.ByID != "" {
		links = append(links, byIDLink(m.ByID))
	}
	if m.Link != "" {
		links = append(links, m.Link)
	}
	if m.AzureLUN != "" {
		links = append(links, clouddisk.AzureLUNLinks+m.AzureLUN)
	}
	return links
}

func byIDLink(id string) string { return "/dev/disk/by-id/" + path.Base(id) }

// hasLink reports whether link leads to d.
func (a attached) hasLink(d blockDevice, link string) bool {
	target, ok := a.links[link]
	return ok && target == d.Name
}

// fits reports whether d satisfies every field of m. It mirrors Match.fits in hostagent/layout/disk.
func (a attached) fits(d blockDevice, m agentapi.DiskMatch) bool {
	switch {
	case m.Name != "" && m.Name != d.Name && m.Name != d.MappedName && !a.hasLink(d, m.Name):
	case m.Serial != "" && m.Serial != d.Serial:
	case m.WWN != "" && !strings.EqualFold(m.WWN, d.WWN):
	case m.ByID != "" && !a.hasLink(d, byIDLink(m.ByID)):
	case m.Link != "" && !a.hasLink(d, m.Link):
	case m.EBSVolumeID != "" && strings.ReplaceAll(m.EBSVolumeID, "-", "") != strings.ReplaceAll(d.Serial, "-", ""):
	case m.AzureLUN != "" && m.AzureLUN != a.inCloud(d).AzureLUN:
	case m.SizeBytes != 0 && m.SizeBytes != d.Size:
	case m.Name == "" && m.ByID == "" && m.Link == "" && d.Type != "disk":
	default:
		return true
	}
	return false
}

// inCloud returns the identity that the agent would find for the whole disk d.
func (a attached) inCloud(d blockDevice) clouddisk.Identity {
	facts := clouddisk.Disk{Vendor: strings.TrimSpace(d.Vendor), Model: strings.TrimSpace(d.Model), Serial: d.Serial, AssetTag: a.assetTag}
	for link, target := range a.links {
		if target == d.Name {
			facts.Links = append(facts.Links, link)
		}
	}
	for _, devPath := range a.devPaths {
		if path.Base(devPath) == d.Name {
			facts.DevPath = devPath
		}
	}
	for _, word := range a.namespaces {
		if number, ok := strings.CutPrefix(word, "/sys/block/"+d.Name+"/nsid:"); ok {
			facts.Namespace, _ = strconv.ParseUint(number, 10, 64) // 0 is no namespace
		}
	}
	return clouddisk.Identify(facts)
}

// isEphemeral reports whether d is an ephemeral disk, or is built on one. lsblk repeats a device for each of its parents.
func (a attached) isEphemeral(d blockDevice) bool {
	seen := map[string]bool{d.Name: true}
	for queue := []string{d.Name}; len(queue) > 0; queue = queue[1:] {
		for _, row := range a.devices {
			switch {
			case row.Name != queue[0]:
			case a.inCloud(row).Ephemeral != "":
				return true
			case !seen[row.Parent]:
				seen[row.Parent], queue = true, append(queue, row.Parent)
			}
		}
	}
	return false
}

// identifies reports whether m selects d, and has a field that does not depend on the order in which disks are attached.
// If no device fits all of m, such fields alone decide, because its disk may have been renamed or resized.
func (a attached) identifies(d blockDevice, m agentapi.DiskMatch) bool {
	stable := m
	stable.Name, stable.SizeBytes = "", 0
	if stable == (agentapi.DiskMatch{}) {
		return false
	}
	if slices.ContainsFunc(a.devices, func(other blockDevice) bool { return a.fits(other, m) }) {
		return a.fits(d, m)
	}
	return a.fits(d, stable)
}

// isUnused reports whether d is writable, and neither mounted nor partitioned.
func (a attached) isUnused(d blockDevice) bool {
	return !d.ReadOnly && d.MountPoint == "" && !slices.ContainsFunc(a.devices, func(child blockDevice) bool { return child.Parent == d.Name })
}

// cannotResolveID reports whether m has a Google by_id that only the agent can resolve on this machine.
func (a attached) cannotResolveID(m agentapi.DiskMatch) bool {
	return a.lacksGoogleLinks && strings.HasPrefix(path.Base(m.ByID), "google-")
}

// isCandidate reports whether d can be the disk of a store of n that needs minSize bytes. Its contents are not examined, so
// an unmounted foreign file system also counts. A named device must itself exist: a locked or inactive volume leaves its
// underlying disk unused.
func (a attached) isCandidate(d blockDevice, store platform.Device, minSize int64, n platform.Node) bool {
	m := store.Match
	if a.cannotResolveID(m) {
		m.ByID = ""
	}
	if !a.fits(d, m) || d.Size < minSize || !a.isUnused(d) || !store.AllowEphemeral && a.isEphemeral(d) {
		return false
	}
	return !slices.ContainsFunc(disksOf(n), func(other platform.Device) bool { return other.Match != store.Match && a.identifies(d, other.Match) })
}

// check returns platform.ErrDiskAbsent unless the machine has a separate disk for every store of n. Unless a match
// identifies its disk, the disks are also counted, including the side disk, which may have the kernel name of a late disk.
func (a attached) check(c platform.Cluster, n platform.Node) error {
	candidates, owners := make([][]string, len(c.Stores)), map[string]int{}
	for i := range c.Stores {
		var store platform.Device
		if i < len(n.Stores) {
			store = n.Stores[i]
		}
		for _, d := range a.devices {
			if a.isCandidate(d, store, c.Stores[i].SizeBytes, n) {
				candidates[i] = append(candidates[i], d.Name)
			}
		}
		m := store.Match
		unique := m.Name == "" && (m.Serial != "" || m.WWN != "") // a name is needed where several devices share these
		counted := a.cannotResolveID(m) || m.ByID == "" && m.Link == "" && m.EBSVolumeID == "" && !unique
		if !assign(i, candidates, owners, map[string]bool{}) || counted && a.unused(c, n) <= len(c.Stores) {
			return &problem.Cause{What: fmt.Sprintf("the disk of stores[%d] was not found", i), Err: platform.ErrDiskAbsent,
				Next: "Attach the node's data disks and its side disk. If the data is lost, attach blank disks in their places."}
		}
	}
	return nil
}

// assign records store as the owner of one of its candidates, and reports whether that is possible. It moves other stores
// to their other candidates if necessary, so that the order of the devices does not matter.
func assign(store int, candidates [][]string, owners map[string]int, tried map[string]bool) bool {
	for _, device := range candidates[store] {
		if tried[device] {
			continue
		}
		tried[device] = true
		if owner, taken := owners[device]; !taken || assign(owner, candidates, owners, tried) {
			owners[device] = store
			return true
		}
	}
	return false
}

// unused returns the number of devices that could be disks of n: they are large enough, and neither mounted nor partitioned.
// As in the agent, a partition or a volume qualifies only if a match names it.
func (a attached) unused(c platform.Cluster, n platform.Node) int {
	smallest := c.SideDisk.SizeBytes
	for _, d := range c.Stores {
		smallest = min(smallest, d.SizeBytes)
	}
	disks, mayBeEphemeral := disksOf(n), 0
	for _, d := range disks {
		if d.AllowEphemeral {
			mayBeEphemeral++
		}
	}
	persistent, ephemeral := map[string]bool{}, map[string]bool{} // lsblk repeats a device that has several parents
	for _, d := range a.devices {
		switch {
		case d.Size < max(smallest, 1), !a.isUnused(d):
		case d.Type != "disk" && !slices.ContainsFunc(disks, func(disk platform.Device) bool { return a.fits(d, disk.Match) }):
		case a.isEphemeral(d):
			ephemeral[d.Name] = true
		default:
			persistent[d.Name] = true
		}
	}
	return len(persistent) + min(len(ephemeral), mayBeEphemeral)
}
