// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Trigger is the digest of an arbitrary string whose change requests an action on a machine. It is empty if none is set.
// The machine itself records the last trigger that it has served, so an interrupted apply neither repeats nor skips one.
type Trigger string

// TriggerOf returns the trigger for a configured value.
func TriggerOf(value string) Trigger {
	if value == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(value))
	return Trigger(hex.EncodeToString(sum[:8]))
}

// Due reports whether t requests the action on a machine that has recorded served. Removing a trigger requests nothing.
func (t Trigger) Due(served Trigger) bool { return t != "" && t != served }

// Triggers are the reboot triggers of a node: the cluster's and its own. One reboot serves both.
type Triggers struct{ Cluster, Node Trigger }

// Due reports whether either trigger is due.
func (t Triggers) Due(served Triggers) bool {
	return t.Cluster.Due(served.Cluster) || t.Node.Due(served.Node)
}

// Over returns what a machine records when it serves t. It keeps the last value of a removed trigger, which is therefore
// not new if it is set again.
func (t Triggers) Over(served Triggers) Triggers {
	return Triggers{Cluster: cmp.Or(t.Cluster, served.Cluster), Node: cmp.Or(t.Node, served.Node)}
}

// String returns the recorded form, CLUSTER/NODE. It is empty for the zero value.
func (t Triggers) String() string { return strings.TrimSuffix(string(t.Cluster+"/"+t.Node), "/") }

// ParseTriggers is the inverse of String.
func ParseTriggers(text string) Triggers {
	cluster, node, _ := strings.Cut(text, "/")
	return Triggers{Cluster: Trigger(cluster), Node: Trigger(node)}
}

// RebootStep describes the reboot of a machine that Holdfast did not create.
const RebootStep = "reboot its machine (reboot_trigger has changed)"

// RebootRecord is a machine's record of its reboot triggers: REQUESTED,BEFORE,BOOT. It is written before the reboot, and the
// next boot commits it, because that has another identifier.
type RebootRecord struct {
	Requested, Before Triggers
	Boot              string
}

// Rebooted returns the record of a machine that needs no reboot for t.
func Rebooted(t Triggers) RebootRecord { return RebootRecord{Requested: t, Before: t} }

// String is empty for the zero value.
func (r RebootRecord) String() string {
	if r == (RebootRecord{}) {
		return ""
	}
	return r.Requested.String() + "," + r.Before.String() + "," + r.Boot
}

// ParseRebootRecord returns the zero value for a missing or damaged record. A plan then shows another reboot.
func ParseRebootRecord(text string) RebootRecord {
	fields := strings.Split(text, ",")
	if len(fields) != 3 {
		return RebootRecord{}
	}
	return RebootRecord{Requested: ParseTriggers(fields[0]), Before: ParseTriggers(fields[1]), Boot: fields[2]}
}

// Served returns the triggers that the machine has served, given the identifier of its current boot.
func (r RebootRecord) Served(boot string) Triggers {
	if boot == r.Boot {
		return r.Before
	}
	return r.Requested
}
