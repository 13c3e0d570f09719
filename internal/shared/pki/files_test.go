// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"errors"
	"os"
	"testing"
)

func TestOnlyASuppliedKeyMayBeReadByOurGroup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the file must belong to root")
	}
	d := Dir(t.TempDir())
	path := d.external()
	if err := errors.Join(os.WriteFile(path, []byte("key"), 0o600), os.Chmod(path, 0o440)); err != nil {
		t.Fatal(err)
	}
	if faults := (Paths{Key: path}).Faults(); len(faults) > 0 {
		t.Errorf("the key of an engine is refused: %v", faults)
	}
	errs := map[string]error{}
	_, errs["CA key"] = Scope{}.OpenCA(path, nil)
	_, errs["host key"] = OpenHostKey(path)
	_, errs["signer key"] = ReadKey(path)
	_, errs["keyring"] = (&Keyring{dir: d}).Files()
	for name, err := range errs {
		if r, ok := errors.AsType[*Refusal](err); !ok || r.Field != "mode" {
			t.Errorf("%s: error %v, want a refusal of the mode", name, err)
		}
	}
}
