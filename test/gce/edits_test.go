// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var (
	editsSeed  = flag.Int64("seed", -1, "the seed of TestEdits; 0 selects edits.Tour, and the default is the seed of the sample")
	editsShape = flag.String("shape", "", "the shape of TestEdits; by default it follows from the seed")
)

// TestEdits is the property test of package edits, with Terraform and containers.
func TestEdits(t *testing.T) {
	emulatedOnly(t)
	tier.Need(t, tier.Long)
	seed := sample.Read(t).Seed
	if *editsSeed >= 0 {
		seed = uint64(*editsSeed)
	}
	shape := cmp.Or(edits.Shape(*editsShape), edits.Shapes[seed%uint64(len(edits.Shapes))])
	if !slices.Contains(edits.Shapes, shape) {
		t.Fatalf("the shape %q is not one of %v", shape, edits.Shapes)
	}
	t.Logf("to repeat: make test-long SUITE=gce-faults ARGS='-run TestEdits -shape %s -seed %d'", shape, seed)
	var history string
	var err error
	if seed == 0 {
		history, err = edits.Tour(newEdited(t), shape)
	} else {
		history, err = edits.Run(newEdited(t), shape, edits.Everything, seed, 3)
	}
	if err != nil {
		t.Error(err)
	}
	t.Log(history)
}

// edited implements edits.World.
type edited struct {
	*foreign
	otherProvider    string // its URL
	planned, applied edits.Config
	createsKey       bool // in the last plan
	killed           []string
	acknowledged     []string // keys
}

func newEdited(t *testing.T) *edited {
	t.Helper()
	k := ofContainers.lenient()
	k.config.ServiceAccounts = edits.Accounts
	w := &edited{foreign: &foreign{cloud: newCloud(t, k)}}
	w.zones = map[string]string{}
	w.removeExample(t)
	web := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		err := w.remove(r.Context(), r.FormValue("node"))
		if err == nil && r.FormValue("address") != "" {
			err = w.create(r.Context(), r.FormValue("node"), r.FormValue("address"))
		}
		if err != nil {
			http.Error(response, err.Error(), http.StatusInternalServerError)
		}
	}))
	t.Cleanup(web.Close)
	w.otherProvider = web.URL
	return w
}

// aroundEdited is the configuration without the cluster. The arguments are the directory, the key file, the other
// provider's machines and its URL.
const aroundEdited = `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
provider "holdfast" {
  binary = "%[1]s/holdfast"
  ssh    = { known_hosts_file = "%[1]s/known_hosts", record_host_keys = true, private_key_file = %[2]q, boot_timeout = "1m" }
}
resource "terraform_data" "vm" {
  for_each         = %[3]s
  triggers_replace = each.value
  input            = each.value.address
  provisioner "local-exec" { command = "curl -sS --fail-with-body --noproxy '*' '%[4]s/?node=${each.key}&address=${self.input}'" }
  provisioner "local-exec" {
    when    = destroy
    command = "curl -sS --fail-with-body --noproxy '*' '%[4]s/?node=${each.key}'"
  }
}
`

// forContainers returns c without what containers cannot do: reach a backup's storage, and grow a mounted file system.
func forContainers(c edits.Config) edits.Config {
	c.Values = maps.Clone(c.Values)
	omitted := func(path string) bool { return path == "backup" || path == "side_disk.size_gb" }
	maps.DeleteFunc(c.Values, func(path string, _ any) bool { return omitted(path) })
	c.Unknown = slices.DeleteFunc(slices.Clone(c.Unknown), omitted)
	if size, ok := c.Store()["disk.size_gb"].(int); ok {
		c.Values["stores"] = c.WithStore("disk.size_gb", min(size, 10))
	}
	return c
}

// write writes the configuration and the provider's binary.
func (w *edited) write(c edits.Config) {
	c = forContainers(c)
	encode := func(v any) []byte {
		text, err := json.Marshal(v)
		must(w.t, err)
		return text
	}
	hide := func(v any) any { return fmt.Sprintf(`${jsondecode(timestamp() == "" ? "" : %q)}`, encode(v)) }
	binary, err := os.ReadFile(terraform.Built(w.t))
	must(w.t, err)
	must(w.t, os.Chmod(w.tf.File(w.t, "holdfast", string(binary)+strconv.Itoa(c.Build)), 0o700)) // it must be executable
	own := map[string]any{"name": w.name, "timeouts.update": "5m"}                               // an apply waits this long for a disconnected server
	if c.Values["binary_version"] != nil {                                                       // all builds have one version here
		own["binary_version"] = build.VersionIn(binary)
	}
	vms := map[string]foreignMachine{}
	for node, n := range c.Nodes {
		if c.Shape == edits.Foreign {
			vms[node] = foreignMachine{Image: n.Machine.Image, Address: n.Machine.Address()}
			own["nodes."+node+".address"] = fmt.Sprintf("${terraform_data.vm[%q].output}", node)
			own["nodes."+node+".instance_id"] = fmt.Sprintf("${terraform_data.vm[%q].id}", node)
		}
	}
	w.tf.File(w.t, "main.tf", fmt.Sprintf(aroundEdited, w.tf.Path, w.keyFile, encode(vms), w.otherProvider))
	var resources []any
	for _, address := range c.Addresses() {
		body := c.DependentArguments(address, "${"+edits.ClusterAddress+".location}", "${"+edits.ClusterAddress+".id}")
		if address == edits.ClusterAddress {
			body = c.Arguments(hide, own)
		}
		kind, name, _ := strings.Cut(address, ".")
		resources = append(resources, map[string]any{kind: map[string]any{name: body}})
	}
	w.tf.File(w.t, resourcesFile, fmt.Sprintf(`{"resource": %s}`, encode(resources)))
}

func (w *edited) Plan(c edits.Config) edits.Plan {
	w.planned = c
	w.provide(c)
	w.write(c)
	return w.plan()
}

// plan plans the files of the working directory.
func (w *edited) plan() edits.Plan {
	code, out := w.tf.Run(w.t, "plan", "-json", "-out=saved", "-detailed-exitcode", "-input=false")
	warnings := diagnostics(out, "warning")
	p := edits.Plan{Texts: []string{diagnostics(out, "error"), warnings}}
	if code == 0 {
		return p
	}
	if code != 2 {
		p.Refusal = "Error: " + diagnostics(out, "error")
		return p
	}
	var saved struct {
		Changes []struct {
			Address, Type string
			Change        struct {
				Actions []string
				After   struct {
					Operations         []string `json:"planned_operations"`
					Pending, Effective json.RawMessage
				}
			}
		} `json:"resource_changes"`
	}
	must(w.t, json.Unmarshal([]byte(w.tf.Must(w.t, 0, "show", "-json", "saved")), &saved))
	w.createsKey = false
	for _, resource := range saved.Changes {
		action := resource.Change.Actions[0]
		if action == "no-op" || resource.Type == "terraform_data" {
			continue
		}
		after := resource.Change.After
		w.createsKey = w.createsKey || (action == "create" && resource.Type == "holdfast_kv")
		p.Changes = out
		p.Changed = append(p.Changed, resource.Address)
		p.Texts = append(p.Texts, strings.Join(after.Operations, "\n"), string(after.Pending), string(after.Effective))
		p.Lines = append(p.Lines, after.Operations...)
		if after.Operations == nil && resource.Address == edits.ClusterAddress {
			p.Lines = append(p.Lines, strings.Split(warnings, "\n")...)
		}
	}
	return p
}

// diagnostics returns those of one severity from the output of a command with -json.
func diagnostics(out, severity string) string {
	var all []string
	for line := range strings.Lines(out) {
		var message struct {
			Diagnostic struct{ Severity, Summary, Detail string }
		}
		if json.Unmarshal([]byte(line), &message) == nil && message.Diagnostic.Severity == severity {
			all = append(all, message.Diagnostic.Summary+": "+message.Diagnostic.Detail)
		}
	}
	return strings.Join(all, "\n")
}

func (w *edited) Drift() string {
	code, out := w.tf.Run(w.t, "plan", "-refresh-only", "-detailed-exitcode", "-input=false")
	if code == 0 || strings.Contains(out, "No changes.") { // Terraform 1.11 may exit with 2 after reordering sensitive_attributes
		return ""
	}
	return out
}

func (w *edited) Apply(stop edits.Interruption) (o edits.Outcome) {
	before := w.inspectAll()
	endWrites := w.keepWriting()
	apply := w.tf.Start(w.t, "apply", "-json", "-input=false", "saved")
	o.Interrupted = stop.After > 0 && w.reaches(apply, stop.After)
	switch {
	case !o.Interrupted:
	case stop.Kill && w.planned.Shape != edits.Foreign && !w.createsKey: // the state would also lose the other provider's machines, or the key
		apply.Kill()
	default:
		apply.Interrupt()
	}
	code, out := apply.Wait(w.t)
	if code != 0 {
		o.Error = fmt.Sprintf("exit code %d: %s", code, diagnostics(out, "error"))
		w.rest()
	}
	o.Outage = endWrites()
	o.Disruptions = w.disruptions(before)
	o.Texts = []string{diagnostics(out, "error"), diagnostics(out, "warning")}
	o.Log = []string{w.tf.Progress()}
	w.applied = w.planned
	return o
}

// reaches waits until an apply has reported a number of steps. It returns false if the apply exits first.
func (w *edited) reaches(apply *terraform.Command, steps int) bool {
	for strings.Count(w.tf.Progress(), "\n") < steps {
		select {
		case <-apply.Ended:
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
	return true
}
