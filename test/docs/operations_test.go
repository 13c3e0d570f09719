// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// procedures has the function that follows each section of the guides to operations, repairs and damaged data, and each
// procedure of the guide to upgrades.
var procedures = map[string]func(*operator){
	"Check cluster health":             checkHealth,
	"Health and findings":              readFindings,
	"Find the client that causes load": findLoad,
	"A disk hangs":                     outlastHungDisk,
	"A disk is lost":                   replaceLostDisk,
	"A node is down":                   startNode,
	"There is no leader":               regainLeader,
	"A file is corrupt":                awaitRepair,
	"Replace a store":                  replaceStore,
	"A side disk is lost":              replaceSideDisks,
	"A server has different data":      replaceQuarantinedStore,
	"The cluster has lost writes":      recoverLostWrites,
	"Salvage a store":                  salvageStore,
	"Stop a machine for maintenance":   stopForMaintenance,
	"Upgrade":                          upgrade,
	"Pin the version":                  pinVersion,
	"Downgrade":                        downgrade,
	"Add and remove nodes":             changeNodes,
	"Change the log backend":           changeBackend,
}

// onMachines has the sections and quoted commands that need dedicated hosts, with the test that follows them there.
var onMachines = map[string]string{
	"Apply while a machine is down":             "gce.TestDeadServer, which also replaces that machine",
	"A server runs twice":                       "sim.TestKept, on simulated machines",
	"Patch the operating system":                "gce.TestRebootOverSSH and gce.TestMachineRollouts",
	"sudo holdfast agent remove -cluster-id ID": "vm.TestMachineAgent",
}

var (
	heading       = regexp.MustCompile(`^#{2,} (.*)`)
	quotedCommand = regexp.MustCompile("`((?:sudo )?(?:holdfast|terraform) [^`]+)`")
)

// upgradeProcedures are the sections of the guide to upgrades that are procedures. The others are for reference.
var upgradeProcedures = []string{"Upgrade", "Pin the version", "Downgrade"}

// quotedCommands returns the commands that each procedure quotes in its sentences, by heading.
func quotedCommands(t *testing.T) map[string][]string {
	t.Helper()
	sections := commandsBySection(t, guide("operations"))
	maps.Copy(sections, commandsBySection(t, guide("repair")))
	maps.Copy(sections, commandsBySection(t, guide("damaged-data")))
	for title, commands := range commandsBySection(t, guide("upgrades")) {
		if slices.Contains(upgradeProcedures, title) {
			sections[title] = commands
		}
	}
	return sections
}

// commandsBySection returns the commands that each section of a page quotes in its sentences, by heading.
func commandsBySection(t *testing.T, page string) map[string][]string {
	t.Helper()
	sections := map[string][]string{}
	var title string
	for line := range strings.Lines(readFile(t, filepath.Join(root, page))) {
		if match := heading.FindStringSubmatch(line); match != nil {
			title = match[1]
			sections[title] = nil
		}
		for _, match := range quotedCommand.FindAllStringSubmatch(line, -1) {
			sections[title] = append(sections[title], match[1])
		}
	}
	delete(sections, "") // the introduction only leads to the sections
	return sections
}

func TestEveryProcedureIsListed(t *testing.T) {
	titles := slices.Sorted(maps.Keys(quotedCommands(t)))
	titles = slices.DeleteFunc(titles, func(title string) bool { return onMachines[title] != "" })
	if diff := cmp.Diff(titles, slices.Sorted(maps.Keys(procedures))); diff != "" {
		t.Errorf("each section needs a function in procedures (-guide +procedures):\n%s", diff)
	}
}

func TestOperations(t *testing.T) {
	t.Parallel()
	sections := quotedCommands(t)
	for title, follow := range procedures {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			o := &operator{cluster: &cluster{t: t}, commands: sections[title], used: map[string]bool{}}
			follow(o)
			for _, command := range o.commands {
				if !o.used[command] && onMachines[command] == "" {
					t.Errorf("the section quotes `%s`, which its procedure did not run", command)
				}
			}
		})
	}
}

// An operator follows one section of the guide, on a cluster with TLS and default deny.
type operator struct {
	*cluster
	ops *shell // a workstation with a client certificate and the management token
	// commands are those that the section quotes, and used has those that the procedure has taken.
	commands []string
	used     map[string]bool
}

// create creates the cluster with Terraform.
func (o *operator) create(attributes string) {
	o.t.Helper()
	o.takeOver(newTerraformCluster(o.t, attributes))
}

// takeOver secures a new cluster, and writes the key that must survive the procedure.
func (o *operator) takeOver(c *cluster) {
	o.t.Helper()
	o.cluster = c
	o.ops = c.secure()
	o.replicate("app/greeting")
}

// replicate writes a key, and waits until every node has it.
func (o *operator) replicate(key string) {
	o.t.Helper()
	o.ops.run("holdfast kv put " + key + " hello")
	o.awaitKey(key)
}

func (o *operator) awaitKey(key string) {
	o.t.Helper()
	for _, endpoint := range o.endpoints {
		o.ops.until("holdfast kv get -stale -http-addr " + endpoint + " " + key + " | grep -x hello")
	}
}

// quoted returns a command that the section must quote, for the caller to run. The pairs replace its placeholders.
func (o *operator) quoted(command string, pairs ...string) string {
	o.t.Helper()
	if !slices.Contains(o.commands, command) {
		o.t.Fatalf("the section does not quote `%s`, but %q", command, o.commands)
	}
	o.used[command] = true
	return strings.NewReplacer(pairs...).Replace(command)
}

// recovered waits until every server votes and has the key, and the configuration has nothing left to apply.
func (o *operator) recovered() {
	o.t.Helper()
	o.awaitKey("app/greeting")
	o.ops.until(hasVoters(slices.Sorted(maps.Keys(o.endpoints))...))
	if o.byTerraform {
		o.owner.until("terraform plan -detailed-exitcode")
	} else {
		o.owner.until("holdfast cluster plan -detailed-exitcode cluster.hcl")
	}
}

// prints is a command line that succeeds if a line of a command's output matches, whatever the command's exit code.
func prints(command, pattern string) string {
	return `out=$(` + command + ` 2>&1); echo "$out"; grep -qE '` + pattern + `' <<<"$out"`
}
