// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// A stepRecord is the result of a provisioning step.
type stepRecord struct {
	commands string
	failed   bool
}

// A script is a provisioning step in progress.
type script struct {
	step          agentapi.Step
	left          []string
	since, wakeAt time.Time
}

func finished(s agentapi.Step) stepRecord {
	if s.Shell == nil {
		return stepRecord{commands: s.File.Content + s.File.Template}
	}
	return stepRecord{commands: strings.Join(s.Shell.Inline, "\n") + s.Shell.Script}
}

func (m *machine) dueSteps(spec *agentapi.Spec) []agentapi.Step {
	return slices.DeleteFunc(slices.Clone(spec.Provision), func(s agentapi.Step) bool { return m.steps[s.Name] == finished(s) })
}

func operationOf(s agentapi.Step) agentapi.Operation {
	return agentapi.Operation{Part: agentapi.PartProvision, Field: "provision." + s.Name, Text: "run step " + s.Name + ": it is due"}
}

func (m *machine) stepOperations(spec *agentapi.Spec) (all []agentapi.Operation) {
	for _, s := range m.dueSteps(spec) {
		all = append(all, operationOf(s))
	}
	return all
}

// forgetSteps keeps only the finished steps of the spec, so that a failed one runs again.
func (m *machine) forgetSteps() {
	kept := map[string]stepRecord{}
	for _, s := range m.spec.Provision {
		if m.steps[s.Name] == finished(s) {
			kept[s.Name] = finished(s)
		}
	}
	m.steps = kept
}

// provision continues the provisioning steps until one pauses or fails.
func (m *machine) provision() {
	due := m.dueSteps(m.spec)
	if m.script == nil && len(due) > 0 && !m.steps[due[0].Name].failed {
		m.script = &script{step: due[0], left: strings.Split(finished(due[0]).commands, "\n"), since: time.Now()}
		if m.serves() {
			m.w.disrupted(m.node, edits.Provisioned)
		}
	}
	for m.script != nil && !time.Now().Before(m.script.wakeAt) {
		m.runLine(m.script)
	}
	if len(m.dueSteps(m.spec)) < len(due) {
		m.provision() // the next step follows without a pause
	}
}

func (m *machine) runLine(s *script) {
	if len(s.left) == 0 {
		m.steps[s.step.Name] = finished(s.step)
		m.script = nil
		return
	}
	switch s.left[0] {
	case edits.Disconnect:
		m.disconnected = true
	case edits.Reconnect:
		m.disconnected = false
	case edits.Pause:
		s.wakeAt = time.Now().Add(pauseTime)
	case edits.Fail:
		m.steps[s.step.Name] = stepRecord{failed: true}
		m.script = nil
	}
	s.left = s.left[1:]
}

func (m *machine) reportSteps(st *agentapi.Status) {
	if m.script != nil {
		st.Converging = &agentapi.Converging{Since: m.script.since, Doing: operationOf(m.script.step)}
	}
	for _, s := range m.spec.Provision {
		switch record := m.steps[s.Name]; {
		case record.failed:
			st.Provision = append(st.Provision, agentapi.StepStatus{Name: s.Name, State: "failed"})
			st.Problems = append(st.Problems, agentapi.Problem{What: "step " + s.Name + " failed", Why: "exit status 1", Beside: m.placed})
		case record == finished(s):
			st.Provision = append(st.Provision, agentapi.StepStatus{Name: s.Name, State: "finished"})
		}
	}
}
