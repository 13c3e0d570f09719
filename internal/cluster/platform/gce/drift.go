// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Every field that resources.go sets is read back and compared. TestEveryFieldIsCompared fails for one that is not.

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

// differing lists the entries in which labels or metadata differ, except for Google's own labels.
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
		if !isGoogleLabel(key) {
			d.compare(key, value(have, key), value(want, key))
		}
	}
	return d.String()
}

// safeguards are the settings that every machine is created with. The zero value is what is wanted.
type safeguards struct {
	forwards                                bool // can_ip_forward
	noSecureBoot, noVTPM, noIntegrityChecks bool
}

// fixedDrift lists the differences in settings that can be changed only by recreating the machine.
func fixedDrift(want, have instance) string {
	var d differences
	d.compare("can_ip_forward", have.forwards, want.forwards)
	d.compare("secure boot", !have.noSecureBoot, !want.noSecureBoot)
	d.compare("vTPM", !have.noVTPM, !want.noVTPM)
	d.compare("integrity monitoring", !have.noIntegrityChecks, !want.noIntegrityChecks)
	d.compare("preemptible", have.preemptible(), want.preemptible()) // it cannot restart automatically
	if want.bootType != "" && have.bootType != "" {
		d.compare("boot disk type", have.bootType, want.bootType)
	}
	return d.String()
}

// accountDrift lists what differs in the machine's identity.
func accountDrift(want, have instance) string {
	if want.account != have.account {
		return valueText(have.account) + " → " + valueText(want.account)
	}
	var d differences
	d.compare("scopes", have.scopes, want.scopes)
	return d.String()
}

// planBootDisk corrects the boot disk of a machine that is kept. Its configured size is a minimum, because a disk cannot shrink.
func planBootDisk(want instance, have disk) []action {
	next := have
	if want.bootGB > have.sizeGB {
		next.sizeGB = want.bootGB
		return []action{{do: growDisk, name: have.name, why: fmt.Sprintf("%d → %d GB", have.sizeGB, want.bootGB), disk: next}}
	}
	if labels := with(want.labels, labelDisk, bootRole); !sameLabels(labels, have.actual()) {
		next.labels = withGoogleLabels(labels, have.labels)
		return []action{{do: labelDisks, name: have.name, why: differing(labels, have.actual()), disk: next}}
	}
	return nil
}

// restoreLabels returns the action that writes a disk's labels back after identify has filled in the missing ones.
func restoreLabels(d disk) action {
	return action{do: labelDisks, name: d.name, why: differing(d.labels, d.actual()), disk: d}
}
