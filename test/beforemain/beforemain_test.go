// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package beforemain

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	// Together, these import the packages of both binaries.
	_ "github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	_ "github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	_ "github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
)

const module = "github.com/holdfastdb/terraform-provider-holdfast/"

// cost is what the initialization of packages allocates.
type cost struct{ bytes, allocations int }

func (c cost) exceeds(limit cost) bool {
	return c.bytes > limit.bytes || c.allocations > limit.allocations
}

func (c cost) String() string {
	return fmt.Sprintf("%d bytes in %d allocations", c.bytes, c.allocations)
}

// initialization returns the cost of each package of this test's binary.
func initialization(t *testing.T) map[string]cost {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), self, "-test.run=^$")
	child.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	trace, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, trace)
	}
	all := map[string]cost{}
	for line := range strings.Lines(string(trace)) {
		if !strings.HasPrefix(line, "init ") {
			continue
		}
		var name, at, took string
		var c cost
		if _, err := fmt.Sscanf(line, "init %s %s ms, %s ms clock, %d bytes, %d allocs", &name, &at, &took, &c.bytes, &c.allocations); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all[name] = c
	}
	return all
}

// The limits admit errors and small maps. A regular expression for a DNS label allocates 44 kB.
func TestLittleIsAllocatedBeforeMain(t *testing.T) {
	const remedy = "use lazyregexp, sync.OnceValue or Command.BuildHelp"
	packageLimit, totalLimit := cost{16 << 10, 150}, cost{160 << 10, 1500}
	libraryLimit := cost{512 << 10, 2000}
	const computeAPI = "cloud.google.com/go/compute/apiv1/computepb" // only the provider links it, and it registers 2.5 MB of types

	var total cost
	for name, c := range initialization(t) {
		switch {
		case strings.HasPrefix(name, module):
			total.bytes += c.bytes
			total.allocations += c.allocations
			if c.exceeds(packageLimit) {
				t.Errorf("%s allocates %v, and the limit is %v: %s", name, c, packageLimit, remedy)
			}
		case name != computeAPI && c.exceeds(libraryLimit):
			t.Errorf("%s allocates %v, and the limit is %v: find a way without that package", name, c, libraryLimit)
		}
	}
	t.Logf("our packages allocate %v", total)
	if total.allocations == 0 {
		t.Error("the trace has none of our packages")
	}
	if total.exceeds(totalLimit) {
		t.Errorf("our packages allocate more than %v: %s", totalLimit, remedy)
	}
}
