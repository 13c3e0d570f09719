// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
)

// demands says which rules apply to an edit. They follow from the edits and faults, never from what the provider reports.
type demands struct {
	acceptance, success, quorum bool
}

// judge returns the first violation by an apply, or nil.
func judge(d demands, p Plan, o Outcome) error {
	if d.quorum && o.Outage != "" {
		return fmt.Errorf("rule 1: the apply cost the quorum: %s", o.Outage)
	}
	for _, did := range o.Disruptions {
		if !slices.ContainsFunc(planned.PerNode(p.Lines), did.listedBy) {
			return fmt.Errorf("rule 2: the apply %s on node %s, which the plan did not list", did.Kind, did.Node)
		}
	}
	if strings.Contains(o.Error, ProviderBug) {
		return errors.New(o.Error)
	}
	if d.success && !o.Interrupted && o.Error != "" {
		return fmt.Errorf("rule 4: the apply failed, although no fault was in its way: %s", o.Error)
	}
	return nil
}

// announcements maps the phrases of a plan to the disruptions that they tell a user to expect.
var announcements = map[string][]Kind{
	"leave the cluster":      {EngineStopped, MachineStopped, MachineDeleted, Removed},
	"delete machine":         {EngineStopped, MachineStopped, MachineDeleted},
	"replace the machine if": {EngineStopped, MachineStopped, MachineDeleted},
	"may stop or replace":    {EngineStopped, MachineStopped, MachineDeleted},
	"stop machine":           {EngineStopped, MachineStopped},
	"reboot ":                {EngineStopped, MachineStopped},
	"restart engine":         {EngineStopped},
	"restart the engine":     {EngineStopped},
	"restart its engine":     {EngineStopped},
	"restart every engine":   {EngineStopped},
	"convert its log":        {EngineStopped},
	"run provisioning steps": {Provisioned},
}

// listedBy reports whether a line announces d. A line is a step, "node a: …", or the worst case of an unknown value,
// "gce.image: may …".
func (d Disruption) listedBy(line string) bool {
	subject, text, _ := strings.Cut(strings.TrimSpace(line), ": ")
	ofAll := strings.HasPrefix(text, "may ") && strings.Contains(text, " every ")
	if subject != "node "+d.Node && !strings.HasPrefix(subject, "nodes."+d.Node+".") && !ofAll {
		return false
	}
	for phrase, kinds := range announcements {
		if strings.Contains(text, phrase) && slices.Contains(kinds, d.Kind) {
			return true
		}
	}
	return false
}

// backlog describes the accepted edits that no apply has completed yet.
type backlog struct {
	exists bool
	reach  reach
	// small is set if the cluster has fewer than three voters at some point.
	small bool
	// replacesAll is set if another provider replaces the machines of all voters.
	replacesAll bool
	// imported is set if the keys were imported, and may have yet to be adopted.
	imported bool
}

// with returns the backlog after an edit of the configuration from.
func (b backlog) with(from Config, e *edit) backlog {
	return backlog{
		exists:      true,
		reach:       max(b.reach, e.reach),
		small:       b.small || len(from.Names(Voter)) < 3 || len(e.Names(Voter)) < 3,
		replacesAll: b.replacesAll || e.reimagesAll(from, Voter),
		imported:    b.imported,
	}
}

// asksForOutage reports the two exceptions to rule 1, which the guides describe. The data must survive them.
func (b backlog) asksForOutage() bool { return b.replacesAll || (b.small && b.reach == stopsServers) }
