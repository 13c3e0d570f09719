// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"errors"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// A disk that cannot return the file has damaged it. Any other failure leaves a record that must not be replaced.
func TestFailedRead(t *testing.T) {
	for fault, want := range map[error]error{syscall.EIO: vfs.ErrCorrupt, syscall.ENOMEM: ErrUnread} {
		f := File{Dir: t.TempDir(), Server: "a"}
		if err := f.write(record{term: 1}, false); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(iohook.Install(f.Dir, func(iohook.Call) error { return fault }))
		if _, err := f.read(); !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", fault, err, want)
		}
	}
}
