// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// CopyTo makes another keyring of the same node hold exactly the CAs of this one, and the newest CA's key encrypted to
// its own host key. It writes nothing if the copy is up to date. A keyring that cannot be updated, because it is
// damaged or has another owner, is deleted and created again. A keyring that cannot be read or written, or has a newer
// CA, is kept, and CopyTo returns an error. The node's certificate and key are not copied.
func (k *Keyring) CopyTo(to *Keyring, now time.Time) error {
	want, err := k.Held(now)
	if err != nil {
		return err
	}
	if !want.CAKey {
		return ErrNoCA // never replace a copy by nothing
	}
	current := func() bool {
		have, err := to.Held(now)
		return err == nil && have.CAKey && have.Owner == want.Owner && have.CARotation == want.CARotation &&
			slices.EqualFunc(have.CAs, want.CAs, (*x509.Certificate).Equal)
	}
	if current() {
		return nil
	}
	if have, err := to.Held(now); err == nil && have.CAKey && have.Owner == want.Owner &&
		(slices.IndexFunc(have.CAs, want.CAs[0].Equal) > 0 || superseded(want.CAs[0], have.CAs)) {
		return fmt.Errorf("%s: %w", to.dir, errNewerCopy)
	}
	if err = to.ImportFrom(k, now); err == nil && len(want.CAs) == 1 {
		err = to.Forget(now)
	}
	if err == nil && current() {
		return nil
	}
	if _, failedIO := errors.AsType[*fs.PathError](err); failedIO && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := readable(string(to.dir)); err != nil {
		return err
	}
	if err := os.RemoveAll(string(to.dir)); err != nil {
		return err
	}
	return to.ImportFrom(k, now)
}

var errNewerCopy = errors.New("the copy has a newer CA than this node")

// readable returns an error unless all files in dir can be read.
func readable(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type().IsRegular() {
			_, failed := os.ReadFile(filepath.Join(dir, e.Name()))
			err = errors.Join(err, failed)
		}
	}
	return err
}

// ImportFrom imports the CAs and the newest CA's key from another keyring of the same node.
func (k *Keyring) ImportFrom(from *Keyring, now time.Time) error {
	recipient, err := k.Recipient()
	if err != nil {
		return err
	}
	owner, exported, err := from.Export(now, recipient)
	if err != nil {
		return err
	}
	return k.Import(owner, exported, now)
}
