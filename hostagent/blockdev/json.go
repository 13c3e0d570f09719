// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
)

// Report is a list of devices that marshals to a JSON tree under "blockdevices", with the keys and types of `lsblk
// --json --bytes --output-all`. Keys that lsblk lacks come last: "by-id", "by-path", "holders", "back-file",
// "disk-name", "ebs-volume-id", "azure-lun" and "ephemeral".
type Report []Device

// MarshalJSON implements json.Marshaler.
func (r Report) MarshalJSON() ([]byte, error) { return json.Marshal(report(r, false)) }

// JSON writes a Report. If human is true, sizes are strings ("54.7M"), as lsblk prints them without --bytes.
func JSON(w io.Writer, devices []Device, human bool) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "   ")
	return enc.Encode(report(devices, human))
}

func report(devices []Device, human bool) orderedObject {
	return orderedObject{{"blockdevices", objects(Tree(devices), human)}}
}

func objects(nodes []Node, human bool) []orderedObject {
	all := make([]orderedObject, len(nodes))
	for i, n := range nodes {
		all[i] = fields(n, human)
		if len(n.Children) > 0 {
			all[i] = append(all[i], field{"children", objects(n.Children, human)})
		}
	}
	return all
}

// orderedObject is a JSON object that keeps its keys in order, for readability.
type orderedObject []field

// MarshalJSONTo implements jsonv2.MarshalerTo.
func (o orderedObject) MarshalJSONTo(enc *jsontext.Encoder) error {
	if err := enc.WriteToken(jsontext.BeginObject); err != nil {
		return err
	}
	for _, f := range o {
		if err := errors.Join(enc.WriteToken(jsontext.String(f.key)), jsonv2.MarshalEncode(enc, f.value)); err != nil {
			return err
		}
	}
	return enc.WriteToken(jsontext.EndObject)
}

type field struct {
	key   string
	value any
}

func fields(n Node, human bool) orderedObject {
	d := n.Device
	size := func(v uint64) any {
		if human {
			return HumanSize(v)
		}
		return v
	}
	var fsSize, fsUsed, fsAvail, fsPercent any
	if u := d.Usage; u != nil {
		fsSize, fsUsed, fsAvail, fsPercent = size(u.Size), size(u.Used), size(u.Available), u.percent()
	}
	var parent, start any
	if n.Parent != nil {
		parent = n.Parent.KName
	}
	if d.Type == TypePart {
		start = number(d.Start)
	}
	return orderedObject{
		{"name", text(d.Name)}, {"kname", text(d.KName)}, {"path", text(d.Path)},
		{"maj:min", d.MajMin()}, {"pkname", parent}, {"type", text(d.Type)},
		{"size", size(d.Size)}, {"ro", d.ReadOnly}, {"rm", d.Removable}, {"rota", d.Rotational},
		{"fstype", text(d.FSType)}, {"fsver", text(d.FSVersion)}, {"label", text(d.Label)}, {"uuid", text(d.UUID)},
		{"fssize", fsSize}, {"fsused", fsUsed}, {"fsavail", fsAvail}, {"fsuse%", fsPercent},
		{"mountpoints", list(d.MountPoints)},
		{"model", text(d.Model)}, {"serial", text(d.Serial)}, {"vendor", text(d.Vendor)}, {"rev", text(d.Revision)},
		{"wwn", text(d.WWN)}, {"tran", text(d.Transport)},
		{"sched", text(d.Scheduler)}, {"rq-size", number(d.QueueDepth)},
		{"log-sec", number(d.LogicalSector)}, {"phy-sec", number(d.PhysicalSector)},
		{"min-io", d.MinimumIO}, {"opt-io", d.OptimalIO},
		{"pttype", text(d.PartTableType)}, {"ptuuid", text(d.PartTableUUID)},
		{"parttype", text(d.PartType)}, {"partuuid", text(d.PartUUID)}, {"partlabel", text(d.PartLabel)},
		{"partflags", text(d.PartFlags)}, {"start", start},
		{"by-id", list(d.ByID)}, {"by-path", list(d.ByPath)}, {"holders", list(d.Holders)}, {"back-file", text(d.BackingFile)},
		{"disk-name", text(d.DiskName)}, {"ebs-volume-id", text(d.EBSVolumeID)}, {"azure-lun", text(d.AzureLUN)}, {"ephemeral", d.Ephemeral != ""},
	}
}

func (u *Usage) percent() string {
	if u.Size == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", float64(u.Used)/float64(u.Size)*100)
}

func text(s string) any {
	if s == "" {
		return nil
	}
	return s
}

func number(v uint64) any {
	if v == 0 {
		return nil
	}
	return v
}

// list encodes a multi-valued column as lsblk does: an empty list becomes [null].
func list(values []string) any {
	if len(values) == 0 {
		return []any{nil}
	}
	return values
}
