// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

// unitRecord is engine-unit.json.
type unitRecord struct {
	Format int `json:"format"`
	// Engine is the process that was running when the unit was last checked. Unit is the hash of the unit that it was
	// started with, and Wanted the hash of the desired unit. Why describes the difference.
	Engine supervise.Identity `json:"engine"`
	Unit   string             `json:"unit"`
	Wanted string             `json:"wanted"`
	Why    string             `json:"why,omitempty"`
}

var unitFile = nodedir.NewRecord(nodedir.UnitFile, func(r *unitRecord) *int { return &r.Format })

// notRead replaces the hash if systemd has loaded an older version of the unit than the file contains.
const notRead = "unknown"

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// next returns the record to persist before the plan rewrites the unit while p is running. An unrecorded engine must
// have been started from the file's current content, because the agent always updates the record before it writes the
// file and reloads systemd.
func (r unitRecord) next(p *supervise.Info, plan servicePlan, why string) unitRecord {
	n := unitRecord{Format: nodedir.Format, Wanted: hashOf(plan.unit)}
	if p == nil {
		return n
	}
	n.Engine = p.Identity
	switch {
	case r.Engine == p.Identity:
		n.Unit, n.Why = r.Unit, r.Why
	case plan.unread:
		n.Unit = notRead
	default:
		n.Unit = hashOf(plan.file)
	}
	switch {
	case n.Unit == n.Wanted:
		n.Why = ""
	case why != "":
		n.Why = why
	case n.Why == "":
		n.Why = "it was written after the engine had started"
	}
	return n
}

// change returns the restart that process p needs if its unit has changed.
func (r unitRecord) change(p supervise.Identity) []agentapi.Change {
	if r.Engine != p || r.Unit == r.Wanted {
		return nil
	}
	return []agentapi.Change{{Attribute: "unit", To: r.Why, Restart: true}}
}

// restartsFor reports whether the running engine needs a restart once a plan is carried out.
func (a *Agent) restartsFor(plan servicePlan) bool {
	if a.sup == nil { // Preview runs without a supervisor
		return false
	}
	p := a.sup.State().Process
	a.mu.Lock()
	defer a.mu.Unlock()
	return p != nil && len(a.mu.unit.next(p, plan, "").change(p.Identity)) > 0
}

// recordUnit durably updates the record. It must be called before the plan is carried out.
func (a *Agent) recordUnit(plan servicePlan) error {
	p, why := a.sup.State().Process, ""
	for _, act := range plan.actions {
		if act.Kind == units.NeedRestart && act.Target == units.EngineUnit && plan.unit != plan.file {
			why = act.Why
		}
	}
	a.mu.Lock()
	old := a.mu.unit
	a.mu.Unlock()
	next := old.next(p, plan, why)
	if next == old {
		return nil
	}
	if err := unitFile.Save(a.opts.Dir, next); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.unit = next
	return nil
}
