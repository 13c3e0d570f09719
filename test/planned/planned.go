// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package planned compares what an apply did to servers with the planned_operations that a user saw. It reads the lines as
// a user would, and shares no code with the planner.
package planned

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// IfNecessary follows a step that an interrupted apply may have completed.
const IfNecessary = ", if still necessary"

// Events is what a node, or the emulator, recorded during one apply.
type Events struct {
	// EngineStops counts how often the agent stopped the engine, and EngineStarts how often it started one.
	EngineStops, EngineStarts int
	// EngineUnknown is set if the node's record could not be read.
	EngineUnknown bool
	// MachineStopped and MachineDeleted are about the machine. Removed is set if the node no longer exists.
	MachineStopped, MachineDeleted, Removed bool
}

// Check returns an error for each stop, restart, replacement or removal that the steps do not show. If the apply succeeded,
// it also returns an error for each such event that the steps announce but that did not happen.
func Check(steps []string, happened map[string]Events, succeeded bool) error {
	steps = PerNode(steps)
	certain := slices.DeleteFunc(slices.Clone(steps), func(step string) bool { return strings.Contains(step, IfNecessary) })
	var errs []error
	for _, node := range slices.Sorted(maps.Keys(happened)) {
		says := func(phrases ...string) bool { return mentions(steps, node, phrases) }
		promises := func(phrases ...string) bool { return mentions(certain, node, phrases) }
		compare := func(what string, did, must, may bool) {
			switch {
			case did && !must && !may:
				errs = append(errs, fmt.Errorf("node %s: %s, which the plan did not show", node, what))
			case !did && must && succeeded:
				errs = append(errs, fmt.Errorf("node %s: the plan showed that %s, but that did not happen", node, what))
			}
		}
		e := happened[node]
		leaves := says(": leave the cluster")
		converts := says(": convert its log")
		restarts := promises(": restart engine (", ": convert its log")
		mayReplace := says("replace the machine if necessary", ": create,", ": create in")
		compare("the node is removed", e.Removed, leaves, false)
		if leaves {
			continue
		}
		compare("the machine is deleted", e.MachineDeleted, says("delete machine"), mayReplace)
		compare("the machine is stopped", e.MachineStopped, says("stop machine"), mayReplace)
		if e.EngineUnknown {
			continue
		}
		mayRestart := mayReplace || says("restart the engine if", " start engine", "create machine", "damaged store")
		compare("the engine is stopped", e.EngineStops > 0, false, restarts || converts || mayRestart)
		compare("the engine is restarted", e.EngineStarts > 0, restarts, true)
		if succeeded && e.EngineStops > 1 && !mayRestart {
			errs = append(errs, fmt.Errorf("node %s: the engine was stopped %d times for one step", node, e.EngineStops))
		}
	}
	if len(errs) > 0 {
		errs = append(errs, fmt.Errorf("the plan was:\n  %s", strings.Join(steps, "\n  ")))
	}
	return errors.Join(errs...)
}

// mentions reports whether a step of the node contains one of the phrases.
func mentions(steps []string, node string, phrases []string) bool {
	return slices.ContainsFunc(steps, func(step string) bool {
		return strings.HasPrefix(step, "node "+node+": ") && slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(step, p) })
	})
}

var sharedStep = regexp.MustCompile(`^(.*?)\bnodes ((?:[\w.-]+, )+[\w.-]+): (.*)$`)

// PerNode repeats each line that has a step of several nodes for each of them: "nodes a, b: stop machine x-*" becomes
// "node a: stop machine x-a" and "node b: stop machine x-b".
func PerNode(lines []string) []string {
	var all []string
	for _, line := range lines {
		match := sharedStep.FindStringSubmatch(line)
		if match == nil {
			all = append(all, line)
			continue
		}
		for node := range strings.SplitSeq(match[2], ", ") {
			all = append(all, match[1]+"node "+node+": "+strings.ReplaceAll(match[3], "-*", "-"+node))
		}
	}
	return all
}

// Expand applies PerNode to the output of a command.
func Expand(out string) string { return strings.Join(PerNode(strings.Split(out, "\n")), "\n") }

var printedStep = regexp.MustCompile(`(?m)^\s+(?:\+ |~ ".*" -> )?"(nodes? .*)",$`)

// Steps returns the planned steps of an apply, given its output (out) and its state file. It needs both: the state has the
// steps even if the plan was saved or partly unknown, and the output has them even if the apply was killed.
func Steps(stateFile, out string, succeeded bool) ([]string, error) {
	var steps []string
	if !succeeded {
		for _, match := range printedStep.FindAllStringSubmatch(out, -1) {
			steps = append(steps, match[1])
		}
	}
	data, err := os.ReadFile(stateFile)
	if errors.Is(err, os.ErrNotExist) {
		return steps, nil
	} else if err != nil {
		return nil, err
	}
	var state struct {
		Resources []struct {
			Instances []struct {
				Attributes struct {
					Steps []string `json:"planned_operations"`
				}
			}
		}
	}
	if err := json.Unmarshal(data, &state); err != nil && succeeded { // a killed apply may leave half a file
		return nil, fmt.Errorf("%s: %w", stateFile, err)
	}
	for _, r := range state.Resources {
		for _, i := range r.Instances {
			steps = append(steps, i.Attributes.Steps...)
		}
	}
	return steps, nil
}
