// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"testing"
)

// The provider of 0.4.0 wrote these records. Writing them again changes only their version.
func TestReleasedRecordsKeepTheirContent(t *testing.T) {
	for _, role := range []string{"server", "client"} {
		stored, err := os.ReadFile("testdata/2a9bb818-" + role + ".json")
		if err != nil {
			t.Fatal(err)
		}
		r, err := decodeRecord(stored)
		if err != nil {
			t.Fatal(err)
		}
		want := regexp.MustCompile(`(?m)^  "version": \d`).ReplaceAll(stored, fmt.Appendf(nil, `  "version": %d`, recordVersion))
		if got, err := r.encode(); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the record of a %s becomes %s: %v", role, got, err)
		}
	}
}
