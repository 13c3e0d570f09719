// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func TestReadKey(t *testing.T) {
	dir := t.TempDir()
	expect := func(state string, hasKey bool, want error) {
		t.Helper()
		if held, err := readKey(dir); (held.key != nil) != hasKey || !errors.Is(err, want) {
			t.Errorf("%s: key %q, error %v; want a key %t, error %v", state, held.id, err, hasKey, want)
		}
	}
	expect("missing", false, nil)

	key, err := ecdsa.GenerateKey(elliptic.P256(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := writeKey(dir, key); err != nil {
		t.Fatal(err)
	}
	heal := iohook.Install(dir, func(iohook.Call) error { return syscall.EIO })
	expect("unreadable", false, syscall.EIO)
	heal()
	expect("readable again", true, nil)

	if err := os.WriteFile(filepath.Join(dir, KeyFile), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("damaged", false, nil)
}
