// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	engineUnit   = "/etc/systemd/system/" + units.EngineUnit
	tuningDropIn = engineUnit + ".d/tuning.conf"
	specFile     = units.DefaultDir + "/spec.json"

	backendSetting  = "raft_logstore.backend"
	failoverSetting = "wal_failover.mode"

	// nightlyCells is the size of the sample of TestSettingsDrift.
	nightlyCells = 24
)

var driftCells = flag.String("cells", "", "run only the cases of TestSettingsDrift that match this `expression`, such as 'segment_size_mb, by a flag'")

// A storageSetting is a setting of the backend, of verification or of failover.
type storageSetting struct {
	name       string
	configured string
	other      any // another valid value
	// replicated is set for a cluster setting. It is not a key of any file: a store has a copy, which the engine replaces
	// when it has caught up.
	replicated bool
	variable   string // the environment variable with its default, if any
}

// storageSettings derives the settings from the engine's options and from the table of cluster settings.
func storageSettings(t *testing.T, spec *agentapi.Spec) []storageSetting {
	t.Helper()
	all := optionsOf(t, "raft_logstore", reflect.ValueOf(spec.RaftLogStore))
	all = append(all, storageSetting{name: failoverSetting, configured: spec.WALFailover.Mode, other: options.Disabled, variable: engineconfig.FailoverVariable})
	for _, s := range settings.All {
		if !strings.HasPrefix(s.Name, "storage.") && s.Name != settings.HashInterval {
			continue
		}
		one := storageSetting{name: s.Name, configured: s.Default(true), replicated: true, variable: s.Variable}
		switch s.Kind {
		case settings.KindChoice:
			one.other = another(s.Choices, one.configured)
		case settings.KindCount:
			one.other = another([]string{strconv.FormatUint(s.MinCount, 10), strconv.FormatUint(s.MaxCount, 10)}, one.configured)
		case settings.KindDuration, settings.KindAutoDuration:
			one.other = (s.Max / 2).String()
		}
		all = append(all, one)
	}
	return all
}

// optionsOf returns a setting for each field below a block of options.
func optionsOf(t *testing.T, name string, v reflect.Value) (all []storageSetting) {
	t.Helper()
	if v.Kind() == reflect.Struct {
		for field, value := range v.Fields() {
			all = append(all, optionsOf(t, name+"."+field.Tag.Get("tfsdk"), value)...)
		}
		return all
	}
	s := storageSetting{name: name, configured: fmt.Sprint(v)}
	switch d, notDuration := time.ParseDuration(s.configured); {
	case v.Kind() == reflect.Bool:
		s.other = !v.Bool()
	case v.Kind() == reflect.Int:
		s.other = v.Int() / 2
	case name == backendSetting:
		s.other = another(options.Backends, s.configured)
	case notDuration == nil:
		s.other = (d / 2).String()
	default:
		t.Fatalf("the test knows no other value for %s", name)
	}
	return []storageSetting{s}
}

func another(choices []string, than string) string {
	return choices[slices.IndexFunc(choices, func(c string) bool { return c != than })]
}

// from is how a plan shows the restart that repairs a value from a source.
func (s storageSetting) from(source string) []string {
	return []string{"node a: restart engine", fmt.Sprintf("%s: %v (from %s) → %s", s.name, s.other, source, s.configured)}
}

// inSpec is how a plan shows a value in the agent's spec.
func (s storageSetting) inSpec() []string {
	return []string{fmt.Sprintf("node a: spec: %s: %v → %s", s.name, s.other, s.configured)}
}

// overriddenBy is how a plan and an apply report a value that the user must remove.
func (s storageSetting) overriddenBy(source, remove string) []string {
	return []string{fmt.Sprintf("node a: %s overrides the engine's configuration: %s is %v instead of %s", source, s.name, s.other, s.configured), "Remove " + remove}
}

// A way changes a setting on the machine.
type way struct {
	name string
	// foreign is set if the change does not belong to Holdfast, so that no apply repairs it.
	foreign bool
	// exists reports whether the setting can be changed in this way.
	exists func(storageSetting) bool
	// change returns what the check must show, and how to undo the change. The caller restarts the engine.
	change func(*machineUnderTest, storageSetting) (shows []string, undo func())
}

func isKey(s storageSetting) bool { return !s.replicated }

func hasLocalDefault(s storageSetting) bool { return s.replicated && s.variable != "" }

var ways = []way{
	{"the configuration file", false, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		return s.from(units.DefaultConfig), m.replace(units.DefaultConfig, m.withKey(m.read(units.DefaultConfig), s))
	}},
	{"an extra file", true, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		const extra = "/etc/tuning.json"
		m.write(extra, m.withKey("{}", s))
		return s.overriddenBy(extra, tuningDropIn), m.dropIn("ExecStart=\n" + m.execStart + " -config-file " + extra)
	}},
	{"a drop-in with a copy of the file", true, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		const copied = units.DefaultConfig + ".tuned"
		m.write(copied, m.withKey(m.read(units.DefaultConfig), s))
		return s.overriddenBy(copied, tuningDropIn), m.dropIn("ExecStart=\n" + strings.Replace(m.execStart, units.DefaultConfig, copied, 1))
	}},
	{"a flag in a drop-in", true, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		return s.overriddenBy(tuningDropIn, tuningDropIn), m.dropIn("ExecStart=\n" + m.withFlag(s))
	}},
	{"a flag in the unit", false, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		return s.from("the command line"), m.replace(engineUnit, strings.Replace(m.read(engineUnit), m.execStart, m.withFlag(s), 1))
	}},
	{"the environment in a drop-in", true, hasLocalDefault, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		return s.overriddenBy(tuningDropIn, "the variable "+s.variable), m.dropIn(fmt.Sprintf("Environment=%s=%v", s.variable, s.other))
	}},
	{"an environment file", true, hasLocalDefault, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		const file = "/etc/default/tuning"
		m.write(file, fmt.Sprintf("%s=%v\n", s.variable, s.other))
		return s.overriddenBy(file, "the variable "+s.variable), m.dropIn("EnvironmentFile=" + file)
	}},
	{"the environment of systemd", true, hasLocalDefault, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		m.run("systemctl", "set-environment", fmt.Sprintf("%s=%v", s.variable, s.other))
		return s.overriddenBy(units.ManagerEnvironment, "the variable "+s.variable), func() { m.run("systemctl", "unset-environment", s.variable) }
	}},
	{"the environment in place of the key", false, func(s storageSetting) bool { return isKey(s) && s.variable != "" },
		func(m *machineUnderTest, s storageSetting) ([]string, func()) {
			key, value := m.keyOf(s)
			restore := m.replace(units.DefaultConfig, m.with(m.read(units.DefaultConfig), key, ""))
			remove := m.dropIn(fmt.Sprintf("Environment=%s=%v", s.variable, value))
			return s.from("the variable " + s.variable), func() { restore(); remove() }
		}},
	{"the API of the agent", false, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		m.putSpec(s.name, s.other)
		return s.inSpec(), m.restoreSpec
	}},
	{"the API of the engine", false, func(s storageSetting) bool { return s.replicated }, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		m.holdfast("settings", "set", s.name, fmt.Sprint(s.other))
		return []string{fmt.Sprintf("%q = %q -> null", s.name, s.other)}, func() { m.holdfast("settings", "set", "-default", s.name) }
	}},
	{"the spec on disk", false, isKey, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		m.replace(specFile, m.with(m.read(specFile), "spec."+s.name, s.other))
		m.run("systemctl", "restart", units.AgentUnit)
		m.status()
		return s.inSpec(), m.restoreSpec
	}},
	{"the log on disk", false, func(s storageSetting) bool { return s.name == backendSetting }, func(m *machineUnderTest, s storageSetting) ([]string, func()) {
		m.putSpec(s.name, s.other)
		m.convert()
		m.restoreSpec()
		return []string{fmt.Sprintf("node a: convert its log from %v to %s", s.other, s.configured)}, m.convert
	}},
}

// TestSettingsDrift crosses every setting of the backend, of verification and of failover with every way to change it, and runs
// the guide's check as an observer after each change and after its reversal. For one setting of each way, an apply does
// the repair, or names what to remove. All cases share one server with TLS and default deny, so each costs two plans.
func TestSettingsDrift(t *testing.T) {
	d := newDriftCheck(t, ofContainers)
	d.zones = map[string]string{"a": "us-east4-a"}
	d.configure("zones", `{ a = "us-east4-a" }`)
	d.tf.File(t, "certified.tf", "")
	d.tf.File(t, "health.tf", `variable "require_healthy" {}`)
	d.configure("require_healthy", "false")
	d.tf.File(t, "observed.tf", `variable "observers" { default = ["observer.pub"] }`)
	d.tf.File(t, "storage_override.tf", `resource "holdfast_cluster" "this" {
  raft_logstore = { verification = { enabled = true, interval = "2s" } }
}`)
	d.tf.Apply(t)
	m := d.machineUnderTest(t)
	d.expect("nothing has changed", noDrift)

	type cell struct {
		way
		setting storageSetting
		applies bool
	}
	var cells []cell
	selected, err := regexp.Compile(*driftCells)
	must(t, err)
	all := storageSettings(t, m.spec)
	for i, w := range ways {
		changed := slices.DeleteFunc(slices.Clone(all), func(s storageSetting) bool { return !w.exists(s) })
		for j, s := range changed {
			if selected.MatchString(s.name + ", by " + w.name) {
				cells = append(cells, cell{w, s, j == i%len(changed)})
			}
		}
	}
	for _, c := range sample.Draw(sample.Read(t), nightlyCells, cells) {
		what := c.setting.name + ", by " + c.name
		t.Log(what)
		shows, undo := c.change(m, c.setting)
		m.restart()
		if c.foreign {
			d.expect(what, failedCheck, append(shows, "Error: Nodes have drift that no apply can repair")...)
		} else {
			d.expect(what, drifted, shows...)
		}
		switch {
		case c.applies && c.foreign: // the override does not prevent a recovery
			_, err := m.agent.Stop(t.Context())
			must(t, err)
			d.expectOfApply(what, shows...)
			undo()
			d.expect(what+", removed", drifted, "node a: restart engine")
			d.tf.Apply(t)
		case c.applies:
			d.tf.Apply(t)
			d.expect(what+", repaired", noDrift)
			fallthrough
		default:
			undo()
			m.restart()
		}
		d.expect(what+", undone", noDrift)
		if t.Failed() { // the next case would start from a changed machine
			t.FailNow()
		}
	}

	// No apply can convert a log whose backend is overridden. It must still make other changes, which a read-only plan shows.
	backend := all[slices.IndexFunc(all, func(s storageSetting) bool { return s.name == backendSetting })]
	shows, undo := backend.overriddenBy(tuningDropIn, tuningDropIn), m.dropIn("ExecStart=\n"+m.withFlag(backend)+" -convert-log")
	m.restart()
	d.tf.File(t, "meta_override.tf", `resource "holdfast_cluster" "this" { node_meta = { rack = "7" } }`)
	d.expect("an override and an edit", drifted, shows...)
	d.expectOfApply("an override and an edit", shows...)
	d.expect("a log that an override has converted", failedCheck, shows...)
	undo()
	d.expectOfApply("the override is removed", "convert its log from boltdb to wal")
	d.expect("the log is converted", noDrift)

	// An override with the configured value is invisible, until it defeats a change.
	pinned := backend
	pinned.other = backend.configured
	m.dropIn("ExecStart=\n" + m.withFlag(pinned))
	m.restart()
	d.tf.File(t, "storage_override.tf", `resource "holdfast_cluster" "this" {
  raft_logstore = { backend = "boltdb", verification = { enabled = true, interval = "2s" } }
}`)
	d.tf.RequireApplyError(t, "A change has not taken effect", "raft_logstore.backend is wal instead of boltdb")
	d.expect("a change that an override has defeated", failedCheck, tuningDropIn)
	d.tf.Apply(t)
}

// expectOfApply runs an operator's apply, which must succeed and print the texts.
func (d driftCheck) expectOfApply(what string, texts ...string) {
	d.t.Helper()
	out := d.tf.Must(d.t, 0, "apply", "-auto-approve", "-input=false")
	for _, text := range texts {
		if !strings.Contains(terraform.Unwrap(out), text) {
			d.t.Errorf("%s: the apply does not print %q:\n%s", what, text, out)
		}
	}
}

// machineUnderTest is root on node a.
type machineUnderTest struct {
	t         *testing.T
	shell     *vm.Shell
	agent     *agentapi.Client
	spec      *agentapi.Spec // as configured
	execStart string         // the line of the engine's unit
}

func (d driftCheck) machineUnderTest(t *testing.T) *machineUnderTest {
	t.Helper()
	client, err := ssh.Dial("tcp", sshAddress(d.instance("a")), &ssh.ClientConfig{User: "ops", Auth: []ssh.AuthMethod{ssh.PublicKeys(d.signer)},
		HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	must(t, err)
	m := &machineUnderTest{t: t, shell: d.newShell("a")}
	t.Cleanup(func() {
		m.shell.Drop()
		_ = client.Close()
	})
	m.agent = agentapi.NewClientWithDialer(func(context.Context) (net.Conn, error) {
		session, err := client.NewSession()
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		session.Stdin, session.Stdout = far, far
		go func() { // ends when the agent's client closes near
			_ = session.Run(shell.Line("sudo", units.DefaultBinary, "agent", "connect", units.DefaultSocket)) // the request fails too
			_ = far.Close()
		}()
		return near, nil
	})
	m.spec = m.status().Spec
	m.execStart = strings.TrimSpace(m.run("grep", "^ExecStart=", engineUnit))
	return m
}

// status waits until the agent responds.
func (m *machineUnderTest) status() (st agentapi.Status) {
	m.t.Helper()
	wait.Within(m.t, time.Minute, "the agent responds", func() bool {
		var err error
		st, err = m.agent.Status(m.t.Context())
		return err == nil
	})
	return st
}

func (m *machineUnderTest) run(argv ...string) string {
	m.t.Helper()
	out, err := m.shell.Run(m.t.Context(), "sudo "+shell.Line(argv...))
	must(m.t, err)
	return out
}

// holdfast runs a command with the token of the machine's owner.
func (m *machineUnderTest) holdfast(args ...string) {
	m.t.Helper()
	token := "HOLDFAST_HTTP_TOKEN_FILE=" + path.Join(path.Dir(units.DefaultConfig), agentapi.EngineTokenFile)
	m.run(append([]string{"env", token, units.DefaultBinary}, args...)...)
}

func (m *machineUnderTest) read(file string) string { return m.run("cat", file) }

// write keeps the owner and mode of an existing file.
func (m *machineUnderTest) write(file, text string) {
	m.t.Helper()
	const script = `umask 022; mkdir -p "${1%/*}" && cat >"$1" && case $1 in /etc/systemd/*) systemctl daemon-reload; esac`
	_, err := m.shell.RunInput(m.t.Context(), shell.Line("sudo", "sh", "-c", script, "write", file), strings.NewReader(text))
	must(m.t, err)
}

func (m *machineUnderTest) replace(file, text string) (restore func()) {
	m.t.Helper()
	original := m.read(file)
	m.write(file, text)
	return func() { m.write(file, original) }
}

func (m *machineUnderTest) dropIn(directives string) (remove func()) {
	m.t.Helper()
	m.write(tuningDropIn, "[Service]\n"+directives+"\n")
	return func() { m.run("sh", "-c", "rm "+tuningDropIn+" && systemctl daemon-reload") }
}

func (m *machineUnderTest) restart() {
	m.t.Helper()
	_, err := m.agent.Restart(m.t.Context())
	must(m.t, err)
}

func (m *machineUnderTest) convert() {
	m.t.Helper()
	_, err := m.agent.ConvertLog(m.t.Context())
	must(m.t, err)
}

func (m *machineUnderTest) restoreSpec() { m.putSpec("node", m.spec.Node) }

// putSpec sends the configured spec with one attribute changed.
func (m *machineUnderTest) putSpec(attribute string, value any) {
	m.t.Helper()
	text, err := json.Marshal(m.spec)
	must(m.t, err)
	var spec agentapi.Spec
	must(m.t, json.Unmarshal([]byte(m.with(string(text), attribute, value)), &spec))
	_, err = m.agent.PutSpec(m.t.Context(), &spec, nil)
	must(m.t, err)
}

// keyOf returns the key and the value that change a setting in the engine's configuration.
func (m *machineUnderTest) keyOf(s storageSetting) (key string, value any) {
	if s.name == failoverSetting {
		return "wal_failover", engineconfig.FailoverString(agentapi.WALFailover{Mode: fmt.Sprint(s.other), PrevPaths: m.spec.Sides()}, nil)
	}
	return s.name, s.other
}

func (m *machineUnderTest) withKey(document string, s storageSetting) string {
	key, value := m.keyOf(s)
	return m.with(document, key, value)
}

// withFlag returns the unit's ExecStart line with a flag that changes a setting.
func (m *machineUnderTest) withFlag(s storageSetting) string {
	return m.execStart + " -hcl '" + m.withKey("{}", s) + "'"
}

// with returns a JSON document with the value at a dotted path.
func (m *machineUnderTest) with(document, key string, value any) string {
	m.t.Helper()
	var tree map[string]any
	decoder := json.NewDecoder(strings.NewReader(document))
	decoder.UseNumber()
	must(m.t, decoder.Decode(&tree))
	text, err := json.Marshal(withPath(tree, key, value))
	must(m.t, err)
	return string(text)
}

func withPath(tree map[string]any, key string, value any) map[string]any {
	name, rest, nested := strings.Cut(key, ".")
	if nested {
		block, _ := tree[name].(map[string]any)
		value = withPath(block, rest, value)
	}
	changed := map[string]any{}
	maps.Copy(changed, tree)
	changed[name] = value
	return changed
}
