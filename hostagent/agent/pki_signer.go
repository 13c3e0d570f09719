// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// allowsEnrollment reports whether the engine issues certificates, and so needs a copy of the CA key.
func (a *Agent) allowsEnrollment() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.mu.spec
	return s != nil && !s.IsClient() && s.AutoEncrypt.Allowed()
}

// signerCopy returns the engine's copy of the CA key, if it needs one and the keyring has the key.
func (a *Agent) signerCopy(at nodedir.EngineFiles) []certFile {
	if !a.allowsEnrollment() || a.keyring.IsExternal() {
		return nil
	}
	key, err := a.keyring.SignerKey(time.Now())
	if err != nil {
		return nil // the node's status reports the missing key, and an apply restores it
	}
	return []certFile{{pki.Dir(at.Certs()).SignerKey(), key}}
}

// removeSignerCopy deletes that copy if the engine does not need it.
func (a *Agent) removeSignerCopy(at nodedir.EngineFiles) error {
	if a.allowsEnrollment() && !a.keyring.IsExternal() {
		return nil
	}
	if err := os.Remove(pki.Dir(at.Certs()).SignerKey()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
