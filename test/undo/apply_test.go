// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package undo

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const prefixConfig = `
terraform {
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}
provider "holdfast" {
  api = { endpoints = { a = "http://%s" }, token = trimspace(file(%q)) }
}
resource "holdfast_kv_prefix" "config" {
  count     = 4
  partition = %q
  prefix    = "%s${count.index}/"
  values    = { for name, value in jsondecode(file(%q)) : substr(name, 2, -1) => value if substr(name, 0, 1) == tostring(count.index) }
}`

// TestPrintedUndoOfAnApply is TestPrintedUndo for an apply of the provider with the values of another environment.
func TestPrintedUndoOfAnApply(t *testing.T) {
	tier.Need(t, tier.Programs, tier.Long)
	tf := terraform.New(t, "resources/holdfast_kv_prefix")
	s := newSite(t, cluster.Options{Stores: 2}, nil)
	s.must(os.Remove(filepath.Join(tf.Path, "resource.tf")))
	newRound(s, 1, 0).play(mistake{"an apply", fewKeys + 1, func(r *round) {
		prefix := r.prefix + "config/"
		apply := func(tokenFile string, values map[string]string) {
			tf.File(t, "main.tf", fmt.Sprintf(prefixConfig, r.address, tokenFile, r.write.Partition, prefix, r.file(values)))
			if code, out := tf.Start(t, "apply", "-auto-approve").Wait(t); code != 0 {
				t.Fatalf("the apply has failed:\n%s", out[max(len(out)-3000, 0):])
			}
		}
		right, wrong := map[string]string{}, map[string]string{"0/created": "wrong"}
		r.mu.Lock()
		for i := range manyKeys {
			name := fmt.Sprint(i%4, "/", i)
			right[name], r.want[prefix+name] = name, name
			if r.rand.IntN(4) > 0 {
				wrong[name] = "wrong"
			}
		}
		r.mu.Unlock()
		r.keys = append(r.keys, prefix+"0/0")
		apply(r.tokenFile, right)
		apply(r.culpritFile, wrong)
	}})
}
