// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"os"
	"slices"
	"time"
)

// CopyTo makes another keyring of the same node hold exactly the CAs of this one, and the newest CA's key encrypted to
// its own host key. It writes nothing if that is so already. A keyring that cannot be updated, because it is damaged or
// has another owner, is deleted and created again. The node's certificate and key are not copied.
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
	if to.ImportFrom(k, now) == nil && (len(want.CAs) > 1 || to.Forget(now) == nil) && current() {
		return nil
	}
	if err := os.RemoveAll(string(to.dir)); err != nil {
		return err
	}
	return to.ImportFrom(k, now)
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
