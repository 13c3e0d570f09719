// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Every field that compute/resources.go sets is read back and compared. TestEveryFieldIsCompared fails for one that is not.

// differences lists attributes of a resource with their actual and wanted values.
type differences []string

// compare adds the attribute if its values differ, and reports whether they do.
func (d *differences) compare(attribute string, have, want any) bool {
	h, w := valueText(have), valueText(want)
	if h != w {
		*d = append(*d, attribute+": "+abridged(h)+" → "+abridged(w))
	}
	return h != w
}

func (d *differences) String() string { return strings.Join(*d, "; ") }

func valueText(v any) string {
	if list, ok := v.([]string); ok {
		v = strings.Join(list, ", ")
	}
	return cmp.Or(fmt.Sprint(v), "(none)")
}

// abridged keeps a value on one line, and omits the middle of a long one, such as a list of SSH keys.
func abridged(s string) string {
	const keep = 60
	r := []rune(strings.ReplaceAll(s, "\n", " "))
	if len(r) <= 2*keep {
		return string(r)
	}
	return string(r[:keep]) + "…" + string(r[len(r)-keep:])
}

// differing lists the entries in which labels differ, except for the record of declared keys. It omits the values of the
// user's labels, which may be sensitive.
func differing(want, have map[string]string) string {
	value := func(m map[string]string, key string) string {
		if v, ok := m[key]; ok {
			return cmp.Or(v, `""`)
		}
		return ""
	}
	keys := slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(have)))
	slices.Sort(keys)
	var d differences
	for _, key := range slices.Compact(keys) {
		from := value(have, key)
		to := value(want, key)
		switch {
		case from == to, strings.HasPrefix(key, labelDeclared):
		case strings.HasPrefix(key, "holdfast-"):
			d.compare(key, from, to)
		case to != "":
			d = append(d, "set "+key)
		default:
			d = append(d, "remove "+key)
		}
	}
	return d.String()
}

// Safeguards are the settings that every machine is created with. The zero value is what is wanted.
type Safeguards struct {
	Forwards                                bool // can_ip_forward
	NoSecureBoot, NoVTPM, NoIntegrityChecks bool
}

// fixedDrift lists the differences in settings that can be changed only by recreating the machine.
func fixedDrift(want, have Instance) string {
	var d differences
	d.compare("can_ip_forward", have.Forwards, want.Forwards)
	d.compare("secure boot", !have.NoSecureBoot, !want.NoSecureBoot)
	d.compare("vTPM", !have.NoVTPM, !want.NoVTPM)
	d.compare("integrity monitoring", !have.NoIntegrityChecks, !want.NoIntegrityChecks)
	d.compare("preemptible", have.preemptible(), want.preemptible()) // it cannot restart automatically
	d.compare("resource manager tags", TagsText(have.ResourceTags), TagsText(want.ResourceTags))
	if want.BootType != "" && have.BootType != "" {
		d.compare("boot disk type", have.BootType, want.BootType)
	}
	return d.String()
}

// accountDrift lists what differs in the machine's identity.
func accountDrift(want, have Instance) string {
	if want.Account != have.Account {
		return valueText(have.Account) + " → " + valueText(want.Account)
	}
	var d differences
	d.compare("scopes", have.Scopes, want.Scopes)
	return d.String()
}

// planBootDisk corrects the boot disk of a machine that is kept. Its configured size is a minimum, because a disk cannot shrink.
func planBootDisk(want Instance, have Disk) []Action {
	next := have
	if want.BootGB > have.SizeGB {
		next.SizeGB = want.BootGB
		return []Action{{Do: GrowDisk, Name: have.Name, Why: fmt.Sprintf("%d → %d GB", have.SizeGB, want.BootGB), Disk: next}}
	}
	next.Labels = withForeignLabels(With(want.Labels, LabelDisk, BootRole), have.actual(), want.RetiredLabels)
	if !maps.Equal(next.Labels, have.actual()) {
		return []Action{relabeling(Action{Do: LabelDisks, Name: have.Name, Disk: next}, next.Labels, have.actual())}
	}
	return nil
}

// restoreLabels returns the action that writes a disk's labels back after Identify has filled in the missing ones.
func restoreLabels(d Disk) Action {
	return Action{Do: LabelDisks, Name: d.Name, Why: differing(d.Labels, d.actual()), Disk: d}
}
