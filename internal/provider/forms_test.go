// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/strict"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A formStory starts with the typed schemas of 0.6.0. The provider runs in the test's process, so it reads a copy of each
// configuration.
type formStory struct {
	*farm

	root  string
	steps []resource.TestStep
}

func newFormStory(t *testing.T, config string) *formStory {
	t.Helper()
	tier.Need(t, tier.Programs)
	s := &formStory{farm: newFarm(t), root: t.TempDir()}
	s.steps = []resource.TestStep{{Config: config, ProtoV6ProviderFactories: map[string]func() (tfprotov6.ProviderServer, error){
		"holdfast": func() (tfprotov6.ProviderServer, error) { return s.typed(), nil },
	}}}
	return s
}

func (s *formStory) typed() tfprotov6.ProviderServer {
	return protocol.New(provider.NewOn("test", nil, s.open)())
}

func (s *formStory) write(name, text string) {
	path := filepath.Join(s.root, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// then adds a step with dynamic attributes.
func (s *formStory) then(step resource.TestStep, checks ...plancheck.PlanCheck) {
	prepare := step.PreConfig
	step.PreConfig = func() {
		s.write("main.tf", step.Config)
		if prepare != nil {
			prepare()
		}
	}
	step.ConfigPlanChecks.PreApply = checks
	step.ProtoV6ProviderFactories = map[string]func() (tfprotov6.ProviderServer, error){
		"holdfast": func() (tfprotov6.ProviderServer, error) { return strict.New(context.Background(), s.typed(), s.root) },
	}
	s.steps = append(s.steps, step)
}

func (s *formStory) run() { resource.UnitTest(s.t, resource.TestCase{Steps: s.steps}) }

// TestIgnoredChanges fails at its first step without retain, and at its last if every plan has the legacy flag.
func TestIgnoredChanges(t *testing.T) {
	const cluster = "holdfast_cluster.c"
	ignoring := func(entries string) string {
		return overSSH("lifecycle { ignore_changes = " + entries + " }")
	}
	edit := strings.NewReplacer("port = 2222", "port = 2223", `"10.0.0.3"`, `"10.0.0.3", user = "other"`, "= false", "= false\nlog = { level = \"info\" }").Replace
	const entries = `[nodes["b"].port, nodes["c"].user, log.level]`
	s := newFormStory(t, overSSH(`log = { level = "debug" }`))
	s.then(resource.TestStep{Config: edit(ignoring(entries))}, plancheck.ExpectEmptyPlan())
	s.then(resource.TestStep{Config: edit(ignoring(`["nodes[\"b\"].port", nodes["c"].user, log.level]`)), PreConfig: func() {
		s.write("x.y_override.tf", `resource "holdfast_cluster" "c" { name = var.name }`)
	}}, plancheck.ExpectEmptyPlan())
	s.then(resource.TestStep{Config: ignoring(`[log.level]`), ExpectError: regexp.MustCompile(`Set the key in this resource`)})
	s.then(resource.TestStep{ExpectError: regexp.MustCompile(`Ignore single keys`), Config: `resource "holdfast_cluster" "c" {
  name  = "acc"
  ssh   = { user = "ops" }
  nodes = tomap({ a = { address = "10.0.0.1" }, b = { address = "10.0.0.2" } })
  lifecycle { ignore_changes = [nodes["a"]] }
}`})
	s.then(resource.TestStep{Config: ignoring(`[nodes["b"]]`), ExpectError: regexp.MustCompile(`Write .b instead`)})
	s.then(resource.TestStep{Config: ignoring(`[effective]`), ExpectError: regexp.MustCompile(`Remove the entry`)})

	// A module has a second block, from which the request may come as well.
	s.then(resource.TestStep{Config: edit(ignoring(entries)), ExpectError: regexp.MustCompile(`ignores\s+nodes\["b"\].port`), PreConfig: func() {
		s.write(".terraform/modules/modules.json", `{"Modules": [{"Dir": "."}, {"Dir": "other"}]}`)
		s.write("other/main.tf.json", `{"resource": {"holdfast_cluster": {"d": {"name": "${var.name}"}}}}`)
	}})
	s.then(resource.TestStep{Config: edit(ignoring(entries)), PreConfig: func() {
		s.write("other/main.tf.json", `{"resource": {"holdfast_cluster": {"d": {"name": "other"}}}}`)
	}}, plancheck.ExpectEmptyPlan())

	s.then(resource.TestStep{Config: ignoring("all"), PreConfig: func() {
		s.with("a", func(m *machine) { m.spec.Log.Level = "trace" })
	}}, plancheck.ExpectResourceAction(cluster, plancheck.ResourceActionUpdate))
	s.run()
}

// TestConstantsKeepTheirForm checks that a map in braces has an empty plan if it cannot contain a secret.
func TestConstantsKeepTheirForm(t *testing.T) {
	config := overSSH(`provision = [{ name = "a", shell = { inline = ["true"], env = { DAY = "monday" } } }]`)
	s := newFormStory(t, config)
	s.then(resource.TestStep{Config: config}, plancheck.ExpectEmptyPlan())
	s.run()
}

// TestFormIsNotDrift checks that only a provider that can apply moves the marks of a map.
func TestFormIsNotDrift(t *testing.T) {
	config := overSSH(`provision = [{ name = "a", shell = { inline = ["true"], env = { DAY = lower("MONDAY") } } }]`)
	s := newFormStory(t, config)
	s.then(resource.TestStep{Config: config, PlanOnly: true, PreConfig: func() { t.Setenv("HOLDFAST_READ_ONLY", "true") }})
	s.then(resource.TestStep{Config: config, PreConfig: func() { t.Setenv("HOLDFAST_READ_ONLY", "") }}, plancheck.ExpectNonEmptyPlan())
	s.run()
}

// TestMapOfNodesKeepsMarks checks a sensitive value in nodes that are a map, although the upgrade presumes braces.
func TestMapOfNodesKeepsMarks(t *testing.T) {
	const config = `resource "holdfast_cluster" "c" {
  name  = "acc"
  ssh   = { user = "ops" }
  nodes = tomap({ a = { address = "10.0.0.1", user = sensitive("u") } })
  deletion_protection = false
}`
	s := newFormStory(t, config)
	s.then(resource.TestStep{Config: config}, plancheck.ExpectSensitiveValue("holdfast_cluster.c", tfjsonpath.New("nodes").AtMapKey("a").AtMapKey("user")))
	s.run()
}

// TestSetKeepsMarks checks a sensitive value in a set of objects, from an older state on. It fails without shape.ordered.
func TestSetKeepsMarks(t *testing.T) {
	h := newHandOver(t)
	const role = "holdfast_acl_role.r"
	config := func(elements ...string) string {
		return fmt.Sprintf(`provider "holdfast" { api = { token = %q } }
resource "holdfast_acl_role" "r" {
  endpoints          = { a = %q }
  name               = "r"
  templated_policies = [%s]
}
resource "terraform_data" "unset" { input = [for p in holdfast_acl_role.r.templated_policies : p.datacenters == null] }
`, h.token, h.address, strings.Join(elements, ", "))
	}
	node := func(name string) string {
		return `{ template_name = "builtin/node", template_variables = { name = sensitive(` + name + `) } }`
	}
	hides := func(i int) plancheck.PlanCheck {
		return plancheck.ExpectSensitiveValue(role, tfjsonpath.New("templated_policies").AtSliceIndex(i).AtMapKey("template_variables").AtMapKey("name"))
	}
	const dns, source = `{ template_name = "builtin/dns" }`, `resource "terraform_data" "name" { input = "late" }`
	s := newFormStory(t, config(node(`"web"`), dns))
	s.then(resource.TestStep{Config: config(node(`"web"`), dns)}, hides(0))
	s.then(resource.TestStep{Config: config(dns, node(`"web"`))}, hides(1))
	s.then(resource.TestStep{Config: config(node("terraform_data.name.output"), dns) + source}, hides(0))
	s.run()
}

// TestConstantSetKeepsItsForm checks that a set of objects from an older state is no change if it cannot contain a secret. That
// includes an apply in which an unknown value turns out to be unchanged, which fails without shape.keepSets.
func TestConstantSetKeepsItsForm(t *testing.T) {
	h := newHandOver(t)
	config := func(revision int) string {
		return fmt.Sprintf(`provider "holdfast" { api = { token = %q } }
resource "terraform_data" "description" {
  input            = "same"
  triggers_replace = %d
}
resource "holdfast_acl_role" "r" {
  endpoints          = { a = %q }
  name               = "r"
  description        = terraform_data.description.output
  templated_policies = [{ template_name = "builtin/dns" }]
}
`, h.token, revision, h.address)
	}
	s := newFormStory(t, config(1))
	s.then(resource.TestStep{Config: config(1)}, plancheck.ExpectEmptyPlan())
	s.then(resource.TestStep{Config: config(2)}, plancheck.ExpectResourceAction("holdfast_acl_role.r", plancheck.ResourceActionUpdate))
	s.run()
}
