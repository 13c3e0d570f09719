// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// A link to itself fails every read, even that of root.
func TestUnreadableFilesAreNotMissing(t *testing.T) {
	k := &Keeper{opts: Options{Dir: pki.Dir(t.TempDir())}}
	dir := k.opts.Dir
	if _, err := readAuthorities(dir); err != nil {
		t.Errorf("without a file: %v", err)
	}
	for _, path := range []string{authoritiesFile(dir), dir.Node().Cert} {
		if err := os.Symlink(path, path); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := readAuthorities(dir); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("readAuthorities: %v", err)
	}
	if _, err := k.isCloned(); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("isCloned: %v", err)
	}
}
