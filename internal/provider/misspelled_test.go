// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A misspelling is the body of a block in which one nested key is misspelled.
type misspelling struct {
	path, key, body string
	required        bool
}

func misspell(key string) string { return key[:1] + key }

// misspellings returns one for each key that can be set below the attributes. With nested, it includes their own names.
func misspellings(attributes []*tfprotov6.SchemaAttribute, nested bool) (all []misspelling) {
	for _, a := range attributes {
		if !a.Required && !a.Optional {
			continue
		}
		others := requiredArguments(attributes, a.Name)
		if nested {
			all = append(all, misspelling{a.Name, a.Name, others + misspell(a.Name) + " = " + placeholder(a) + "\n", a.Required})
		}
		if a.NestedType == nil {
			continue
		}
		for _, m := range misspellings(a.NestedType.Attributes, true) {
			m.path = a.Name + "." + m.path
			m.body = others + a.Name + " = " + enclose(a.NestedType, m.body) + "\n"
			all = append(all, m)
		}
	}
	return all
}

// requiredArguments sets the required attributes, with one exception.
func requiredArguments(attributes []*tfprotov6.SchemaAttribute, except string) (body string) {
	for _, a := range attributes {
		if a.Required && a.Name != except {
			body += a.Name + " = " + placeholder(a) + "\n"
		}
	}
	return body
}

// placeholder returns an expression of the attribute's type.
func placeholder(a *tfprotov6.SchemaAttribute) string {
	if a.NestedType != nil {
		return enclose(a.NestedType, requiredArguments(a.NestedType.Attributes, ""))
	}
	switch a.Type.(type) {
	case tftypes.List, tftypes.Set:
		return "[]"
	case tftypes.Map:
		return "{}"
	}
	return `"1"` // also a number and a bool
}

// enclose returns the value of a nested attribute that has one object.
func enclose(nested *tfprotov6.SchemaObject, body string) string {
	object := "{\n" + body + "}"
	switch nested.Nesting {
	case tfprotov6.SchemaObjectNestingModeSingle:
		return object
	case tfprotov6.SchemaObjectNestingModeMap:
		return "{ a = " + object + " }"
	}
	return "[" + object + "]"
}

// TestMisspelledKeys misspells every nested key of every schema, each in a file of its own, and validates them all in one
// run. It has been seen to fail for the optional keys with a provider that lacks package strict.
func TestMisspelledKeys(t *testing.T) {
	tier.Need(t, tier.Programs)
	schemas, err := protocol.New(provider.New("test")()).GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		t.Fatal(err)
	}
	tf := terraform.New(t, "local")
	tf.File(t, "main.tf", "terraform {\nrequired_providers {\nholdfast = { source = \"holdfastdb/holdfast\" }\n}\n}\n")
	cases := map[string]misspelling{} // by file
	add := func(owner string, m misspelling, block func(label string) string) {
		label := fmt.Sprint("case", len(cases))
		m.path = owner + "." + m.path
		cases[label+".tf"] = m
		tf.File(t, label+".tf", block(label))
	}
	for _, m := range misspellings(schemas.Provider.Block.Attributes, false) {
		add("provider", m, func(label string) string { // Terraform validates only providers that are used
			return fmt.Sprintf("provider \"holdfast\" {\nalias = %q\n%s}\ndata \"holdfast_kv\" %[1]q {\nprovider = holdfast.%[1]s\nkey = \"k\"\n}\n", label, m.body)
		})
	}
	for kind, all := range map[string]map[string]*tfprotov6.Schema{
		"resource": schemas.ResourceSchemas, "data": schemas.DataSourceSchemas, "ephemeral": schemas.EphemeralResourceSchemas,
	} {
		for name, schema := range all {
			for _, m := range misspellings(schema.Block.Attributes, false) {
				add(name, m, func(label string) string { return fmt.Sprintf("%s %q %q {\n%s}\n", kind, name, label, m.body) })
			}
		}
	}
	if len(cases) < 300 {
		t.Fatalf("only %d keys were found", len(cases))
	}

	said := errorsByFile(t, tf.Must(t, 1, "validate", "-json"))
	for file, m := range cases {
		suggests := fmt.Sprintf("has no key %q.\n\nDid you mean %q?", misspell(m.key), m.key)
		misses := fmt.Sprintf("attribute %q is required", m.key)
		if !slices.ContainsFunc(said[file], func(detail string) bool {
			return strings.Contains(detail, suggests) || (m.required && strings.Contains(detail, misses))
		}) {
			t.Errorf("a misspelled %s is not refused: %q", m.path, said[file])
		}
	}
	t.Logf("%d keys", len(cases))
}

// errorsByFile returns the details of the errors in the output of terraform validate -json.
func errorsByFile(t *testing.T, out string) map[string][]string {
	t.Helper()
	var result struct {
		Diagnostics []struct {
			Severity, Detail string
			Range            struct{ Filename string }
		}
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	said := map[string][]string{}
	for _, d := range result.Diagnostics {
		if d.Severity == "error" {
			said[d.Range.Filename] = append(said[d.Range.Filename], d.Detail)
		}
	}
	return said
}

// keyCounts names the numbers of keys of nodes, for ImportStateVerifyIgnore. An imported node also has the keys that are
// null, while a created one has only those that were written. Each key with a value is still compared.
func keyCounts(nodes ...string) (names []string) {
	for _, node := range nodes {
		names = append(names, "nodes."+node+".%")
	}
	return names
}

// TestDynamicAttributes checks that dynamic attributes keep what typed ones have: an empty plan for an older state,
// defaults, sensitive marks, unknown values and ignore_changes.
func TestDynamicAttributes(t *testing.T) {
	tier.Need(t, tier.Programs)
	const cluster = "holdfast_cluster.c"
	f := newFarm(t)
	typed := map[string]func() (tfprotov6.ProviderServer, error){"holdfast": func() (tfprotov6.ProviderServer, error) {
		return protocol.New(provider.NewOn("test", nil, f.open)()), nil
	}}
	config := func(body string) string {
		return overSSH("ports = { dns = 8600 }\n"+body) + `output "https" { value = holdfast_cluster.c.ports.https }
output "unset" { value = try(holdfast_cluster.c.provision[0].name, null) == null ? null : holdfast_cluster.c.provision[0].timeout }
`
	}
	const plain = `provision = [{ name = "a", shell = { inline = ["true"] } }]`
	const secret = `provision = [{ name = "a", shell = { inline = ["true"], env = { T = sensitive("s") } } }]`
	// The conditional expression turns the files into maps.
	const unified = `provision = true ? [
	  { name = "a", file = { path = "/a", content = sensitive("s") } },
	  { name = "b", file = { path = "/b", content = "", mode = "0600" } },
	] : []`
	const unknown = `provision = [{ name = "a", shell = { inline = ["true"], env = terraform_data.env.output } }]`
	const source = `resource "terraform_data" "env" { input = { T = "t" } }`
	// A key that is unknown in the plan turns out to be null.
	const vanishes = `limits = { server_checks = terraform_data.env.id == "" ? "ttl" : null }`
	step := tfjsonpath.New("provision").AtSliceIndex(0)
	expect := func(checks ...plancheck.PlanCheck) resource.ConfigPlanChecks {
		return resource.ConfigPlanChecks{PreApply: checks}
	}
	hidesEnv := plancheck.ExpectSensitiveValue(cluster, step.AtMapKey("shell").AtMapKey("env").AtMapKey("T"))
	unchanged := expect(plancheck.ExpectEmptyPlan())
	ignoring := `log = { level = "%s" }` + "\nlifecycle { ignore_changes = [log.level] }"

	steps := []resource.TestStep{
		{Config: config(plain), ProtoV6ProviderFactories: typed},
		{Config: config(plain), ConfigPlanChecks: unchanged, Check: resource.TestCheckOutput("https", "8501")},
		{Config: config(secret), ConfigPlanChecks: expect(hidesEnv)},
		{Config: config(unified), ConfigPlanChecks: expect(plancheck.ExpectSensitiveValue(cluster, step.AtMapKey("file").AtMapKey("content")))},
		{Config: config(unknown+"\n"+vanishes) + source, Check: resource.TestCheckResourceAttr(cluster, "provision.0.shell.env.T", "t")},
		{Config: config(`provision = [{ name = "a", file = { path = "/a", destination = "a.txt" } }]`), ExpectError: regexp.MustCompile(`provision\[0\].file has no key "destination"`)},
		{Config: config(`raft_logstore = { wal = { segment_size_mb = "large" } }`), ExpectError: regexp.MustCompile(`a number is\s+required`)},
		{Config: config(fmt.Sprintf(ignoring, "info"))},
		{Config: config(fmt.Sprintf(ignoring, "debug")), ConfigPlanChecks: unchanged},
	}
	for i := range steps[1:] {
		steps[i+1].ProtoV6ProviderFactories = f.providers()
	}
	resource.UnitTest(t, resource.TestCase{Steps: steps})

	// A secret in an older state is marked by its path in a map. One update, which reaches no node, moves the mark.
	f = newFarm(t)
	puts := func() (n int) {
		f.with("a", func(m *machine) { n = m.puts })
		return n
	}
	var before int
	resource.UnitTest(t, resource.TestCase{Steps: []resource.TestStep{
		{Config: config(secret), ProtoV6ProviderFactories: typed},
		{Config: config(secret), ProtoV6ProviderFactories: f.providers(), ConfigPlanChecks: expect(hidesEnv), PreConfig: func() { before = puts() }},
		{Config: config(secret), ProtoV6ProviderFactories: f.providers(), ConfigPlanChecks: unchanged, PreConfig: func() {
			if after := puts(); after != before {
				t.Errorf("the update sent %d specs to a node", after-before)
			}
		}},
	}})
}
