// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package gce

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

var benchKeys = flag.Int("keys", 3000, "the number of holdfast_kv resources of BenchmarkKeys")

const manyKeys = `resource "holdfast_kv" "many" {
  count      = %d
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  key        = "many/${count.index}"
  value      = "%d"
}`

// BenchmarkKeys measures a whole terraform apply of many keys, under the rate limits of the strict project.
//
//holdfast:suite bench-keys
func BenchmarkKeys(b *testing.B) {
	c := newCloud(b, ofContainers)
	if c.server == nil {
		b.Skip("it counts the calls of the emulator")
	}
	c.configure("zones", `{ a = "us-east4-a" }`)
	c.tf.Must(b, 0, "apply", "-auto-approve")
	c.tf.Timeout = 30 * time.Minute // Terraform writes its whole state after each key
	before := len(c.server.Calls())
	for round := 0; b.Loop(); round++ {
		c.tf.File(b, "keys.tf", fmt.Sprintf(manyKeys, *benchKeys, round))
		c.tf.Must(b, 0, "apply", "-auto-approve")
	}
	calls := c.server.Calls()[before:]
	if i := slices.IndexFunc(calls, func(call emulator.Call) bool { return call.Status == http.StatusForbidden }); i >= 0 {
		b.Errorf("%s was refused, as by the rate limit", calls[i].Method)
	}
	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s/apply")
	b.ReportMetric(float64(len(calls))/float64(b.N), "calls/apply")
}
