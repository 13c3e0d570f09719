// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"hash/crc32"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// mainPath is the only acceptance test of the full tier. It creates, uses, updates and destroys a cluster.
const mainPath = "TestAccLifePlain"

// needAcceptance skips an acceptance test unless the build tags select it.
func needAcceptance(t *testing.T) {
	t.Helper()
	tier.Need(t, tier.Programs)
	if test, _, _ := strings.Cut(t.Name(), "/"); test != mainPath {
		tier.Need(t, tier.Long)
	}
}

// skipIfShort keeps an acceptance test out of the selection that pull requests run.
func skipIfShort(t *testing.T) {
	t.Helper()
	needAcceptance(t)
	if testing.Short() {
		t.Skip("-short: only the main acceptance tests run")
	}
}

// variation is skipIfShort for a test that a sample includes only every third night.
func variation(t *testing.T) {
	t.Helper()
	skipIfShort(t)
	sweep := sample.Read(t)
	turn := uint64(crc32.ChecksumIEEE([]byte(t.Name()))) + sweep.Seed
	if sweep.Extent == sample.Sample && turn%3 != 0 {
		t.Skip("it is not in this sample")
	}
}
