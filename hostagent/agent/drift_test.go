// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// TestDrift starts from the engine.json of a spec, changes what the engine reads, and checks the remedy for each difference.
func TestDrift(t *testing.T) {
	const key, otherKey = "X4SYOinf2pTAcAHRhpj7dA==", "AAAAAAAAAAAAAAAAAAAAAA=="
	for name, tc := range map[string]struct {
		edit   [2]string
		second string // a further configuration file
		dropIn bool
		want   []string
	}{
		"unchanged":            {},
		"a default is spelled": {second: `domain = "consul"`, dropIn: true},
		"no default locality":  {edit: [2]string{`"locality":"zone=a",`, ""}},
		"another locality":     {edit: [2]string{"zone=a", "zone=b"}, want: []string{"restart locality: zone=b → zone=a"}},
		"edited":               {edit: [2]string{`"east"`, `"west"`}, want: []string{"restart datacenter: west → east"}},
		"removed":              {edit: [2]string{`"datacenter":"east",`, ""}, want: []string{"restart datacenter: dc1 → east"}},
		"reloadable":           {edit: [2]string{`"info"`, `"debug"`}, want: []string{"reload log.level: debug → info"}},
		"secret":               {edit: [2]string{key, otherKey}, want: []string{"restart gossip_key: (a value) → (a value)"}},
		"drop-in": {second: `wal_failover = "disabled"`, dropIn: true, edit: [2]string{`"east"`, `"west"`},
			want: []string{"restart datacenter: west → east", "extra.hcl wal_failover.mode: disabled → side-disk"}},
		"another side directory": {second: `wal_failover = "path=/other"`, dropIn: true, want: []string{"extra.hcl side_disk.path: /other → /side"}},
		"drop-in removed": {second: "wal_failover = \"disabled\"\nlog_level = \"warn\"",
			want: []string{"restart log.level: warn → info", "restart wal_failover.mode: disabled → side-disk"}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(Options{Dir: t.TempDir()})
			spec := machineSpec()
			spec.Datacenter, spec.DefaultLocality, spec.GossipKeyVersion, a.mu.gossipKey = "east", "zone=a", "1", key
			spec.WALFailover.Mode, spec.SideDisk = options.SideDisk, &agentapi.SideDisk{Path: "/side"}
			text, err := json.Marshal(a.engineConfig(spec, storesRecord{}))
			if err != nil || !strings.Contains(string(text), tc.edit[0]) {
				t.Fatalf("%s, %v", text, err)
			}
			files := []string{filepath.Join(a.opts.Dir, nodedir.EngineFile), filepath.Join(a.opts.Dir, "extra.hcl")}
			for i, text := range []string{strings.Replace(string(text), tc.edit[0], tc.edit[1], 1), tc.second + "\nbootstrap = false"} {
				if err := os.WriteFile(files[i], []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			source, err := engineconfig.Load(files, nil)
			if err != nil {
				t.Fatal(err)
			}
			want, err := a.engineValues(spec)
			if err != nil {
				t.Fatal(err)
			}
			var dropIns, got []string
			if tc.dropIn {
				dropIns = []string{"/override.conf"}
			}
			running := source.Running()
			d := classify(valueChanges(running.Values, want, spec), running, files[0], additions{dropIns: dropIns})
			add := func(remedy, attribute, from, to string) {
				got = append(got, fmt.Sprintf("%s %s: %s → %s", remedy, attribute, from, to))
			}
			for _, c := range d.restart {
				add("restart", c.Attribute, c.From, c.To)
			}
			for _, c := range d.reload {
				add("reload", c.Attribute, c.From, c.To)
			}
			for _, o := range d.overridden {
				add(filepath.Base(o.File), o.Attribute, o.Actual, o.Wanted)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
			if len(d.overridden) > 0 { // a problem without a kind would not become a warning in a plan
				p := d.problems()[0]
				if health.KindOf(p.Kind) != health.Overridden || !strings.Contains(p.What, files[1]) || !strings.Contains(p.Next, dropIns[0]) {
					t.Errorf("the problem is %+v", p)
				}
			}
			if report := fmt.Sprint(running); strings.Contains(report, key) || strings.Contains(report, otherKey) {
				t.Errorf("the engine reports its key: %s", report)
			}
		})
	}
}

// TestSources checks who must remove a difference, and which source is named.
func TestSources(t *testing.T) {
	const (
		own      = "/etc/holdfast/engine.json"
		key      = "wal_failover.mode"
		setting  = settings.MaxSyncDuration
		variable = api.VariableSource + "LIMIT"
		unsure   = "the variable LIMIT: Restart the engine. If the value remains, remove the variable from the programs and drop-ins that start it"
	)
	gone := map[string][]string{"LIMIT": nil}
	command := additions{dropIns: []string{"/1.conf", "/2.conf"}, variables: gone}
	for name, tc := range map[string]struct {
		attribute, source string
		added             additions
		want              string
	}{
		"the agent's file":             {key, own, command, "restart from " + own},
		"a flag in the unit":           {key, "", additions{}, "restart from the command line"},
		"a flag in a drop-in":          {key, "", command, "/2.conf: Remove /1.conf and /2.conf, run systemctl daemon-reload"},
		"the default of a key":         {key, variable, command, "restart from the variable LIMIT"},
		"a variable that is gone":      {setting, variable, additions{variables: gone}, "restart from the variable LIMIT"},
		"a variable of unknown origin": {setting, variable, additions{}, unsure},
		"a variable of a wrapper":      {setting, variable, command, unsure},
		"a variable in a file": {setting, variable, additions{variables: map[string][]string{"LIMIT": {"/env"}}},
			"/env: Remove the variable LIMIT from /env, run systemctl daemon-reload"},
	} {
		running := &api.RunningConfig{Files: []string{own}, Sources: map[string]string{tc.attribute: tc.source}}
		d := classify([]agentapi.Change{{Attribute: tc.attribute, From: "1", To: "2", Restart: true}}, running, own, tc.added)
		var got []string
		for _, c := range d.restart {
			got = append(got, "restart from "+c.Source)
		}
		for _, o := range d.overridden {
			got = append(got, o.File+": "+o.remedy)
		}
		if diff := cmp.Diff([]string{tc.want}, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// An engine that is a child process inherits the agent's environment.
func TestVariableOfTheAgent(t *testing.T) {
	a, spec := newAgent(Options{Dir: t.TempDir()}), machineSpec()
	spec.WALFailover.Mode = options.Disabled
	values, err := a.engineValues(spec)
	if err != nil {
		t.Fatal(err)
	}
	values[settings.MaxSyncDuration] = "5s"
	running := &api.RunningConfig{Files: []string{filepath.Join(a.opts.Dir, nodedir.EngineFile)}, Values: values,
		Sources: map[string]string{settings.MaxSyncDuration: api.VariableSource + settings.MaxSyncVariable}}
	t.Setenv(settings.MaxSyncVariable, "5s")
	want := []agentapi.Override{{Attribute: settings.MaxSyncDuration, Actual: "5s", Wanted: "20s", File: agentEnvironment}}
	if diff := cmp.Diff(want, a.drift(running, spec).overrides()); diff != "" {
		t.Error(diff)
	}
	t.Setenv(settings.MaxSyncVariable, "")
	if d := a.drift(running, spec); len(d.restart) != 1 || len(d.overridden) != 0 {
		t.Errorf("once the agent lacks the variable: %+v", d)
	}
}

func TestGossipKey(t *testing.T) {
	const old, next = "X4SYOinf2pTAcAHRhpj7dA==", "AAAAAAAAAAAAAAAAAAAAAA=="
	version := func(v string) *agentapi.Spec { return &agentapi.Spec{Options: options.Options{GossipKeyVersion: v}} }
	for _, tc := range []struct {
		version, sent, want string
		dryRun, refused     bool
	}{
		{version: "1", want: old},
		{version: "1", sent: old, want: old},
		{version: "1", sent: next, refused: true},
		{version: "2", sent: next, want: next},
		{version: "2", sent: "short", refused: true},
		{version: "2", refused: true},
		{version: "2", dryRun: true},
		{version: ""},
	} {
		got, err := gossipKey.resolve(version("1"), old, version(tc.version), agentapi.Secrets{agentapi.GossipKeySecret: tc.sent}, tc.dryRun)
		if got != tc.want || (err != nil) != tc.refused {
			t.Errorf("%+v: %q, %v", tc, got, err)
		}
	}
}
