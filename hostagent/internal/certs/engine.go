// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// deliverCertificates installs changed certificates and notifies the engine.
func (m *Manager) deliverCertificates(ctx context.Context, spec *agentapi.Spec) error {
	at, err := m.host.EngineFiles()
	if err != nil {
		return err
	}
	changed, err := m.installCertificates(at)
	if err != nil || !changed {
		return err
	}
	// The engine also polls the files every few seconds. Signal it only once it is listening, because an earlier signal
	// could kill it.
	if _, err := m.probe(ctx, spec); err == nil {
		return m.host.Hangup()
	}
	return nil
}

// A certFile is one of the engine's certificate files.
type certFile struct {
	path string
	text []byte
}

// outdatedCopies returns the engine's files that differ from the keyring, in the order in which to replace them: a CA
// is trusted before its certificate is used. After the key is replaced and before the certificate is, the two do not
// match. A running engine then keeps the previous pair, and an engine that starts at that moment is restarted.
func (m *Manager) outdatedCopies(at nodedir.EngineFiles) ([]certFile, error) {
	files, err := m.keyring.Files()
	if err != nil {
		return nil, err
	}
	to := pki.Dir(at.Certs()).Node()
	all := []certFile{{to.CA, files.CA}, {to.Key, files.Key}, {to.Cert, files.Cert}}
	all = append(all, m.signerCopy(at)...)
	return slices.DeleteFunc(all, func(f certFile) bool { return isInstalled(at, f.path, f.text) }), nil
}

// installCertificates updates the engine's copies, and reports whether any has changed.
func (m *Manager) installCertificates(at nodedir.EngineFiles) (changed bool, err error) {
	if err := makeCerts(at); err != nil {
		return false, err
	}
	if !m.keyring.IsExternal() { // external certificates were checked when they arrived
		if _, err := m.keyring.Load(time.Now()); err != nil {
			return false, err // keep the copies, which may still work
		}
	}
	if err := m.removeSignerCopy(at); err != nil {
		return false, err
	}
	outdated, err := m.outdatedCopies(at)
	if err != nil || len(outdated) == 0 {
		return false, err
	}
	for _, f := range outdated {
		if err := replace(at, f.path, f.text); err != nil {
			return true, fmt.Errorf("install %s: %w", f.path, err)
		}
	}
	m.log.Info("installed certificates for the engine", "dir", at.Certs())
	return true, nil
}

// copiesDiffer returns the names of the outdated copies.
func (m *Manager) copiesDiffer(at nodedir.EngineFiles) (names []string, err error) {
	outdated, err := m.outdatedCopies(at)
	for _, f := range outdated {
		names = append(names, filepath.Base(f.path))
	}
	return names, err
}

// engineCertificates loads the engine's copies.
func (m *Manager) engineCertificates(spec *agentapi.Spec) (*pki.Bundle, error) {
	at, err := m.host.EngineFiles()
	if err != nil {
		return nil, err
	}
	return scopeOf(spec).Load(pki.Dir(at.Certs()).Node(), pki.Identity{Cluster: spec.Cluster.ID, Role: pki.Node, Name: spec.Node}, time.Now())
}

// makeCerts creates the certificate directory. If the engine runs as another user, the agent still owns the directory
// and the engine's group can only read it. Otherwise that user could redirect the agent's writes.
func makeCerts(at nodedir.EngineFiles) error {
	dir, mode := at.Certs(), fs.FileMode(0o700)
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	if at.UID >= 0 {
		mode = 0o750
		if err := os.Lchown(dir, os.Geteuid(), at.GID); err != nil {
			return err
		}
	}
	return os.Chmod(dir, mode)
}

// isInstalled reports whether the file at path contains b and is accessible only to the engine's user.
func isInstalled(at nodedir.EngineFiles, path string, b []byte) bool {
	fi, err := os.Lstat(path)
	if err != nil || !fi.Mode().IsRegular() || fi.Mode().Perm() != 0o600 {
		return false
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); at.UID >= 0 && (!ok || int(st.Uid) != at.UID || int(st.Gid) != at.GID) {
		return false
	}
	have, err := os.ReadFile(path)
	return err == nil && bytes.Equal(have, b)
}

// replace atomically and durably writes b to path. The file is accessible only to the engine's user from the moment it
// appears under that name.
func replace(at nodedir.EngineFiles, path string, b []byte) error {
	return statefile.WriteOwned(path, b, statefile.Owner{UID: at.UID, GID: at.GID, Mode: 0o600})
}

// probe returns the certificates that the engine uses. It connects to the server port, because the HTTPS port may not
// request a client certificate.
func (m *Manager) probe(ctx context.Context, spec *agentapi.Spec) (pki.InUse, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	b, err := m.engineCertificates(spec)
	if err != nil {
		return pki.InUse{}, err
	}
	return pki.Probe(ctx, net.JoinHostPort(spec.BindAddress, strconv.Itoa(spec.Ports.Server)), b)
}

// behind describes which of the node's certificates the engine does not use yet. See agentapi.PKI.
func (m *Manager) behind(ctx context.Context, spec *agentapi.Spec, held pki.Held) string {
	if spec == nil || spec.TLS == nil || held.Leaf == nil {
		return ""
	}
	at, err := m.host.EngineFiles()
	if err != nil {
		return err.Error()
	}
	switch differ, err := m.copiesDiffer(at); {
	case err != nil:
		return err.Error()
	case len(differ) > 0:
		return "the engine's copies of " + strings.Join(differ, ", ") + " differ"
	}
	running := m.host.Running(spec)
	if running == nil || running.TLS == nil {
		return "" // an engine reads the copies when it starts
	}
	if _, err := m.engineCertificates(running); err != nil && m.keyring.IsExternal() {
		return "" // the engine's chain has expired: the node is already cut off, and must not delay new certificates
	}
	in, err := m.probe(ctx, running)
	switch {
	case err != nil:
		return "the engine does not report which certificates it uses: " + err.Error()
	case !in.Leaf.Equal(held.Leaf):
		return "the engine has not loaded the new certificate yet"
	case !in.Trusts(held.CAs):
		return "the engine has not loaded the new ca.crt yet"
	}
	return ""
}

// allowsEnrollment reports whether the engine issues certificates, and so needs a copy of the CA key.
func (m *Manager) allowsEnrollment() bool {
	s := m.host.Spec()
	return s != nil && !s.IsClient() && s.AutoEncrypt.Allowed()
}

// signerCopy returns the engine's copy of the CA key, if it needs one and the keyring has the key.
func (m *Manager) signerCopy(at nodedir.EngineFiles) []certFile {
	if !m.allowsEnrollment() || m.keyring.IsExternal() {
		return nil
	}
	key, err := m.keyring.SignerKey(time.Now())
	if err != nil {
		return nil // the node's status reports the missing key, and an apply restores it
	}
	return []certFile{{pki.Dir(at.Certs()).SignerKey(), key}}
}

// removeSignerCopy deletes that copy if the engine does not need it.
func (m *Manager) removeSignerCopy(at nodedir.EngineFiles) error {
	if m.allowsEnrollment() && !m.keyring.IsExternal() {
		return nil
	}
	if err := os.Remove(pki.Dir(at.Certs()).SignerKey()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
