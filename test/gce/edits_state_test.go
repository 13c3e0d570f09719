// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// resourcesFile has the provider's resources.
const resourcesFile = "resources.tf.json"

// LoseState keeps the machines of the other provider.
func (w *edited) LoseState() {
	w.tf.Must(w.t, 0, append([]string{"state", "rm"}, w.applied.Addresses()...)...)
}

func (w *edited) location() string {
	var state struct {
		Resources []struct {
			Type      string
			Instances []struct{ Attributes struct{ Location string } }
		}
	}
	text, err := os.ReadFile(filepath.Join(w.tf.Path, "terraform.tfstate"))
	must(w.t, err)
	must(w.t, json.Unmarshal(text, &state))
	for _, resource := range state.Resources {
		if resource.Type == "holdfast_cluster" {
			return resource.Instances[0].Attributes.Location
		}
	}
	w.t.Fatal("the state has no cluster")
	return ""
}

func (w *edited) Import(c edits.Config) edits.Plan {
	var blocks []string
	for _, address := range c.Addresses() {
		blocks = append(blocks, fmt.Sprintf("import {\n to = %s\n id = %q\n}\n", address, c.ImportID(address, w.location())))
	}
	w.LoseState()
	w.write(c)
	must(w.t, os.Remove(filepath.Join(w.tf.Path, resourcesFile)))
	imports := w.tf.File(w.t, "imports.tf", strings.Join(blocks, ""))
	generated := filepath.Join(w.tf.Path, "generated.tf")
	_, out := w.tf.Run(w.t, "plan", "-input=false", "-generate-config-out="+generated) // it fails without the write-only values
	text, err := os.ReadFile(generated)
	if err != nil {
		return edits.Plan{Refusal: out}
	}
	for _, name := range edits.WriteOnly {
		if value, ok := c.Values[name].(string); ok {
			text = regexp.MustCompile(name+` += null`).ReplaceAll(text, fmt.Appendf(nil, "%s = %q", name, value))
		}
	}
	must(w.t, os.WriteFile(generated, text, 0o600))
	p := w.plan()
	if p.Changes != "" {
		p.Changes = w.tf.Must(w.t, 0, "show", "saved")
	}
	if p.Refusal == "" {
		w.tf.Must(w.t, 0, "apply", "-input=false", "saved")
	}
	must(w.t, os.Remove(imports))
	must(w.t, os.Remove(generated))
	return p
}
