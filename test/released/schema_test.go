// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

const provider = `terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
`

// directory returns a Terraform directory with the built provider and a configuration without resources.
func directory(t *testing.T) *terraform.Dir {
	t.Helper()
	tf := terraform.New(t, "local")
	tf.File(t, "main.tf", provider)
	return tf
}

// withdrawn has the attributes of the previous release for whose removal the changelog has an upgrade step.
var withdrawn = []string{
	"resource holdfast_cluster.effective.side_disk.device",
	"resource holdfast_cluster.effective.side_disk.size_bytes",
	"resource holdfast_cluster.effective.stores.device",
	"resource holdfast_cluster.effective.stores.size_bytes",
}

// TestSchema checks that every attribute of the previous release's provider, resources and data sources still exists with the
// same type, and can still be set and read as before.
func TestSchema(t *testing.T) {
	t.Parallel()
	tf := directory(t)
	tf.Env = append(tf.Env, "HOLDFAST_TYPED_SCHEMA=1")
	now := attributes(t, tf.Must(t, 0, "providers", "schema", "-json"))
	lines := previous.recorded(t, "schema.txt", "Attributes of the provider, its resources and data sources.", func() (lines []string) {
		for _, name := range slices.Sorted(maps.Keys(now)) {
			lines = append(lines, name+": "+now[name].String())
		}
		return lines
	})
	for _, line := range lines {
		name, text, _ := strings.Cut(line, ": ")
		was := parseAttribute(text)
		is, ok := now[name]
		if ok == slices.Contains(withdrawn, name) {
			t.Errorf("%s: it exists: %t, and is listed as withdrawn: %[2]t", name, ok)
		}
		if !ok {
			continue
		}
		if why := was.lost(is); why != "" {
			t.Errorf("%s %s: it was %s, and is %s", name, why, was, is)
		}
	}
	for name, a := range now {
		if a.use == "required" && !has(lines, name) && has(lines, name[:strings.LastIndex(name, ".")]) {
			t.Errorf("%s is new and required, so existing configurations lack it", name)
		}
	}
}

// attribute holds the properties of a schema attribute that configurations depend on.
type attribute struct {
	kind     string
	use      string // "required", "optional", or "computed" if it cannot be set
	readable bool
}

func (a attribute) String() string {
	if !a.readable {
		return a.kind + ", " + a.use + ", write-only"
	}
	return a.kind + ", " + a.use
}

func parseAttribute(text string) attribute {
	parts := append(strings.Split(text, ", "), "", "")
	return attribute{kind: parts[0], use: parts[1], readable: parts[2] == ""}
}

// lost describes how the change from a to the current attribute (now) breaks existing configurations, or returns "" if it
// does not.
func (a attribute) lost(now attribute) string {
	switch {
	case a.kind != now.kind:
		return "has another type"
	case a.use != "computed" && now.use == "computed":
		return "cannot be set any more"
	case a.use != "required" && now.use == "required":
		return "has to be set now"
	case a.readable && !now.readable:
		return "cannot be read any more"
	}
	return ""
}

// block is a schema block in the output of terraform providers schema -json.
type block struct {
	Attributes map[string]struct {
		Type       json.RawMessage
		NestedType *struct {
			Attributes json.RawMessage
			Mode       string `json:"nesting_mode"`
		} `json:"nested_type"`
		Required, Optional bool
		WriteOnly          bool `json:"write_only"`
	}
	Blocks map[string]struct {
		Block json.RawMessage
		Mode  string `json:"nesting_mode"`
	} `json:"block_types"`
}

// attributes returns all attributes of a provider schema, keyed by their full paths.
func attributes(t *testing.T, text string) map[string]attribute {
	t.Helper()
	type schema struct{ Block json.RawMessage }
	var all struct {
		Providers map[string]struct {
			Provider    schema
			Resources   map[string]schema `json:"resource_schemas"`
			DataSources map[string]schema `json:"data_source_schemas"`
		} `json:"provider_schemas"`
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil || len(all.Providers) != 1 {
		t.Fatalf("%d providers, %v", len(all.Providers), err)
	}
	found := map[string]attribute{}
	for _, p := range all.Providers {
		collect(t, found, "provider", p.Provider.Block)
		for name, s := range p.Resources {
			collect(t, found, "resource "+name, s.Block)
		}
		for name, s := range p.DataSources {
			collect(t, found, "data "+name, s.Block)
		}
	}
	return found
}

// mapOfObjects returns the types of the fields if a type is a map of objects, and otherwise nil.
func mapOfObjects(kind json.RawMessage) (fields map[string]json.RawMessage) {
	text, isMap := strings.CutPrefix(string(kind), `["map",["object",`)
	if !isMap || json.Unmarshal([]byte(strings.TrimSuffix(text, "]]")), &fields) != nil {
		return nil
	}
	return fields
}

func collect(t *testing.T, found map[string]attribute, at string, text json.RawMessage) {
	t.Helper()
	var b block
	if err := json.Unmarshal(text, &b); err != nil {
		t.Fatalf("%s: %v", at, err)
	}
	found[at] = attribute{kind: "object", use: "optional", readable: true}
	for name, a := range b.Attributes {
		use := "computed"
		if a.Required {
			use = "required"
		} else if a.Optional {
			use = "optional"
		}
		path := at + "." + name
		if fields := mapOfObjects(a.Type); fields != nil && use == "computed" { // a configuration reads it like a nested attribute
			for field, kind := range fields {
				found[path+"."+field] = attribute{string(kind), use, true}
			}
			found[path] = attribute{"map of objects", use, true}
			continue
		}
		if a.NestedType == nil {
			found[path] = attribute{string(a.Type), use, !a.WriteOnly}
			continue
		}
		collect(t, found, path, json.RawMessage(fmt.Sprintf(`{"attributes": %s}`, a.NestedType.Attributes)))
		found[path] = attribute{a.NestedType.Mode + " of objects", use, !a.WriteOnly}
	}
	for name, inner := range b.Blocks {
		collect(t, found, at+"."+name, inner.Block)
		found[at+"."+name] = attribute{inner.Mode + " of blocks", "optional", true}
	}
}

func has(lines []string, name string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+": ") })
}

var variable = regexp.MustCompile(`(?ms)^variable "(\w+)" \{\n(.*?)^\}`)

// TestExamples validates the previous release's example configurations. Each example becomes a module of a single root
// configuration.
func TestExamples(t *testing.T) {
	t.Parallel()
	tf := directory(t)
	files, err := filepath.Glob(filepath.Join(previous.commit, "examples", "*.tf"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	main := provider
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(filepath.Base(path), ".tf")
		if err := os.Mkdir(filepath.Join(tf.Path, name), 0o700); err != nil {
			t.Fatal(err)
		}
		tf.File(t, filepath.Join(name, "main.tf"), string(text))
		if !strings.Contains(string(text), "required_providers") {
			tf.File(t, filepath.Join(name, "provider.tf"), provider)
		}
		for kind, label := range map[string]string{"holdfast_cluster": "orders", "holdfast_acl_policy": "app", "holdfast_acl_auth_method": "nomad"} {
			if strings.Contains(string(text), kind+"."+label+".") && !strings.Contains(string(text), fmt.Sprintf("%q %q", kind, label)) {
				referenced, err := os.ReadFile(filepath.Join(filepath.Dir(path), "resources-"+kind+"-resource.tf"))
				if err != nil {
					t.Fatal(err)
				}
				tf.File(t, filepath.Join(name, kind+".tf"), string(referenced))
			}
		}
		module := fmt.Sprintf("\nmodule %q {\n  source = \"./%s\"\n", name, name)
		for _, v := range variable.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(v[2], "default") {
				main += fmt.Sprintf("\nvariable \"%s-%s\" {}\n", name, v[1]) // validation needs no value
				module += fmt.Sprintf("  %s = var.%s-%s\n", v[1], name, v[1])
			}
		}
		main += module + "}\n"
	}
	tf.File(t, "main.tf", main)
	// Examples read these files.
	tf.File(t, "app.csr", certificateRequest(t))
	tf.File(t, "operators.pub", sshPublicKey(t))
	tf.Must(t, 0, "get")
	if code, out := tf.Run(t, "validate"); code != 0 {
		t.Errorf("a configuration of the release is refused:\n%s", out)
	}
}

func certificateRequest(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
}

// sshPublicKey returns a line for authorized_keys.
func sshPublicKey(t *testing.T) string {
	t.Helper()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return string(ssh.MarshalAuthorizedKey(key))
}
