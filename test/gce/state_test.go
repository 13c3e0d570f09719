// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"testing"
)

const sizesOutput = `
data "holdfast_stores" "sizes" { location = holdfast_cluster.this.location }
output "sizes" { value = data.holdfast_stores.sizes.stores[*].size_bytes }
`

// sizes returns the sizes of the data disks' file systems.
func (c *cloud) sizes(t *testing.T) (all []int64) {
	t.Helper()
	c.tf.File(t, "sizes.tf", sizesOutput)
	c.tf.Must(t, 0, "apply", "-refresh-only", "-auto-approve", "-input=false")
	must(t, json.Unmarshal([]byte(c.tf.Must(t, 0, "output", "-json", "sizes")), &all))
	if len(all) != len(c.zones) {
		t.Fatalf("sizes: %v", all)
	}
	return all
}
