// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// State is what is observed on a host.
type State struct {
	// Files holds the installed files of the desired set, and others that an earlier set may have left.
	Files map[string]Installed
	// Units holds the state of the desired units, of the units whose files Holdfast wrote, and of journald.
	Units map[string]UnitState
	// Sysctl holds the kernel's current values of our settings. Overridden marks the settings that a later, foreign
	// file also sets.
	Sysctl     map[string]string
	Overridden map[string]bool
	// User reports whether the engine's user and group exist, and RunDir whether the socket's directory exists.
	User, RunDir bool
	// Observer reports whether the observers' account exists.
	Observer bool
}

// Text returns the installed content of a unit, or "" if its file does not exist.
func (s State) Text(unit string) string { return s.Files[unitDir+unit].Text }

// Installed is a file that exists on the host.
type Installed struct {
	Text     string
	Modified time.Time
}

// UnitState is a unit's state as systemd reports it.
type UnitState struct {
	Enabled, Active  bool
	NeedDaemonReload bool
	Since            time.Time // when it last became active, or zero
}

// Kind is what an action does.
type Kind string

// Kinds of actions, in execution order.
const (
	Write       Kind = "write"
	Disable     Kind = "disable"
	Delete      Kind = "delete"
	Reload      Kind = "daemon-reload"
	Apply       Kind = "apply" // activates a drop-in that does not belong to a unit
	Enable      Kind = "enable"
	Start       Kind = "start"
	NeedRestart Kind = "restart needed" // only reported, never performed
)

// Action is one step toward the desired set.
type Action struct {
	Kind   Kind
	Target string // a path or a unit
	Why    string
	// Command is the command to run. It is nil for file operations and for NeedRestart.
	Command []string
	file    File
}

// String describes the action for display.
func (a Action) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s", a.Kind, a.Target)) + ": " + a.Why
}

// sysctlProgram is not in PATH. The /lib path works with and without a merged /usr.
const sysctlProgram = "/lib/systemd/systemd-sysctl"

const journaldUnit = "systemd-journald.service"

// MakePlan returns the ordered actions that bring a host from the observed state to the set, or none if it already
// matches. It returns an *problem.Cause if a foreign file occupies one of the set's paths. A necessary restart is
// reported in every plan until it happens.
func MakePlan(set Set, is State) ([]Action, error) {
	p := &planner{is: is, wanted: map[string]bool{}, why: map[string]string{}}
	for _, f := range set.Files {
		if err := p.file(f); err != nil {
			return nil, err
		}
	}
	if !set.part {
		p.deleteObsolete(set)
	}
	p.reload(set)
	p.apply(set)
	for _, u := range set.Units {
		if !is.Units[u.Name].Enabled && u.Enabled {
			p.add(Enable, u.Name, "it should start at boot", "systemctl", "enable", u.Name)
		}
	}
	for _, u := range set.Units {
		if !is.Units[u.Name].Active && u.Start {
			p.add(Start, u.Name, "it is not running", "systemctl", "start", u.Name)
		}
	}
	p.restarts(set)
	return p.actions, nil
}

type planner struct {
	is      State
	wanted  map[string]bool   // paths
	why     map[string]string // why a path is written, by path
	deleted bool              // a unit file is deleted
	actions []Action
}

func (p *planner) add(kind Kind, target, why string, command ...string) {
	p.actions = append(p.actions, Action{Kind: kind, Target: target, Why: why, Command: command})
}

func (p *planner) file(f File) error {
	p.wanted[f.Path] = true
	old, there := p.is.Files[f.Path]
	switch {
	case there && old.Text == f.Text:
		return nil
	case there && !ours(old.Text):
		return &problem.Cause{What: "the file " + f.Path + " is refused", Why: "it exists, but holdfast did not write it",
			Next: "Inspect it, and move it elsewhere or convert it to a drop-in in " + f.Path + ".d. This step changed nothing.", Field: f.Path}
	case there && f.Path == observerKeysPath:
		p.why[f.Path] = "its keys or their restrictions differ"
	case there:
		p.why[f.Path] = changed(old.Text, f.Text)
	default:
		p.why[f.Path] = "it is missing"
	}
	p.actions = append(p.actions, Action{Kind: Write, Target: f.Path, Why: p.why[f.Path], file: f})
	return nil
}

func ours(text string) bool { return strings.HasPrefix(text, marker) }

// deleteObsolete deletes our files that are no longer wanted. It does not stop their units, because stopping a mount would stop
// the engine that requires it.
func (p *planner) deleteObsolete(set Set) {
	for _, path := range slices.Sorted(maps.Keys(p.is.Files)) {
		if p.wanted[path] || slices.Contains(set.keep, path) || !ours(p.is.Files[path].Text) {
			continue
		}
		p.deleted = p.deleted || strings.HasPrefix(path, unitDir)
		if name, ok := unitOf(path); ok {
			if p.is.Units[name].Enabled {
				p.add(Disable, name, "it is no longer needed", "systemctl", "disable", name)
			}
		}
		p.add(Delete, path, "it is no longer needed")
	}
}

// unitOf returns the unit that a file defines, if any.
func unitOf(path string) (string, bool) {
	name, ok := strings.CutPrefix(path, unitDir)
	return name, ok && !strings.Contains(name, "/")
}

func (p *planner) reload(set Set) {
	for _, u := range set.Units {
		if !u.Enabled && p.is.Units[u.Name].Enabled {
			p.add(Disable, u.Name, "it should not start at boot", "systemctl", "disable", u.Name)
		}
	}
	why := ""
	for _, u := range set.Units {
		if p.why[unitDir+u.Name] != "" || u.Name == EngineUnit && p.why[previousPath] != "" {
			why = "unit files are written"
			break
		}
		if p.is.Units[u.Name].NeedDaemonReload {
			why = u.Name + " was changed on disk since systemd read it"
		}
	}
	if p.deleted && why == "" {
		why = "unit files are deleted"
	}
	if why != "" {
		p.add(Reload, "", why, "systemctl", "daemon-reload")
	}
}

// apply activates the drop-ins that do not belong to units. It decides by the effective state rather than by the files,
// so that it completes a run that was interrupted after writing them.
func (p *planner) apply(set Set) {
	if p.wanted[sysusersPath] && !p.is.User {
		p.add(Apply, sysusersPath, "missing user "+set.User, "systemd-sysusers", sysusersPath)
	}
	if p.wanted[observerUserPath] && !p.is.Observer {
		p.add(Apply, observerUserPath, "missing user "+observer.User, "systemd-sysusers", observerUserPath)
	}
	if p.wanted[tmpfilesPath] && !p.is.RunDir {
		p.add(Apply, tmpfilesPath, "missing "+runDir, "systemd-tmpfiles", "--create", tmpfilesPath)
	}
	for _, s := range sysctls {
		if got := p.is.Sysctl[s.name]; p.wanted[sysctlPath] && got != s.value && !p.is.Overridden[s.name] {
			p.add(Apply, sysctlPath, fmt.Sprintf("%s is %q", s.name, got), sysctlProgram, sysctlPath)
			break
		}
	}
}

func (p *planner) restarts(set Set) {
	names := []string{}
	for _, u := range set.Units {
		names = append(names, u.Name)
	}
	for _, name := range append(names, journaldUnit) {
		path := unitDir + name
		if name == journaldUnit {
			path = journaldPath
		}
		unit, file := p.is.Units[name], p.is.Files[path]
		switch why := p.why[path]; {
		case !unit.Active:
		case why != "":
			p.add(NeedRestart, name, filepath.Base(path)+": "+why)
		case file.Modified.After(unit.Since):
			p.add(NeedRestart, name, filepath.Base(path)+" was written after it started")
		}
	}
}

// changed names the directives that differ between two texts of a file.
func changed(from, to string) string {
	a, b := directives(from), directives(to)
	all := maps.Clone(a)
	maps.Copy(all, b)
	var names []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !slices.Equal(a[name], b[name]) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return "its comments or their order differ"
	}
	return strings.Join(names, ", ") + " differs"
}

// directives returns a file's values by directive name, ignoring comments. It is an approximate parser for messages
// only: a line without "=" counts as a name.
func directives(text string) map[string][]string {
	d := map[string][]string{}
	for l := range strings.Lines(text) {
		l = strings.TrimSpace(l)
		if l == "" || l[0] == '#' || l[0] == ';' {
			continue
		}
		name, value, _ := strings.Cut(l, "=")
		d[strings.TrimSpace(name)] = append(d[strings.TrimSpace(name)], value)
	}
	return d
}
