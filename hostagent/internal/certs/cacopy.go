// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// The keyring is on the boot disk, which is deleted with its machine. So that the CA lasts as long as the data, each
// data disk has a second keyring next to the store, where the engine's user can neither read nor replace it. That keyring has its own
// host key, as on the boot disk: no other secret is certain to survive with a single data disk.

// caCopies returns the keyrings on the data disks that the agent mounts.
func caCopies(spec *agentapi.Spec) []*pki.Keyring {
	if spec == nil || spec.TLS == nil || spec.TLS.ExternalCA != "" {
		return nil
	}
	var all []*pki.Keyring
	for _, st := range spec.Stores {
		if st.Disk != nil && st.Disk.Mount != st.Path { // otherwise the engine's user owns the whole file system
			all = append(all, pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(st.Disk.Mount, disk.CADir))))
		}
	}
	return all
}

// RecoverCA imports the CA from a data disk if the node has none. The caller holds the agent's turn semaphore and has
// mounted the disks.
func (m *Manager) RecoverCA(spec *agentapi.Spec) []agentapi.Problem {
	copies := caCopies(spec)
	if len(copies) == 0 {
		return nil
	}
	if held, err := m.keyring.Held(time.Now()); err != nil || len(held.CAs) > 0 {
		return nil // Reconcile reports the error
	}
	var failed error
	for _, from := range copies {
		var held pki.Held // must not be read after an error, because a call that timed out may still write it
		err := m.host.Disks.Do(string(from.Dir()), diskTimeout, func() (err error) {
			held, err = from.Held(time.Now())
			return err
		})
		if err == nil && (len(held.CAs) == 0 || held.Cluster != spec.Cluster.ID || held.Node != spec.Node) {
			continue
		}
		if err == nil {
			err = m.host.Disks.Do(string(from.Dir()), diskTimeout, func() error { return m.keyring.ImportFrom(from, time.Now()) })
		}
		if err == nil {
			m.log.Info("recovered the CA from a data disk", "dir", from.Dir())
			return nil
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", from.Dir(), err))
	}
	if failed != nil {
		return []agentapi.Problem{{What: "the CA on the data disk cannot be read", Why: failed.Error(), At: time.Now(),
			Next: "Check the disk. If the copy is damaged, delete its directory; unless another node has the CA, clients then need new certificates."}}
	}
	m.setCACopy(agentapi.CACopyMissing)
	return nil
}

// CopyCA updates the copies of the CA on the data disks. The caller holds the agent's turn semaphore and has mounted the
// disks.
func (m *Manager) CopyCA(spec *agentapi.Spec) error {
	copies := caCopies(spec)
	if len(copies) == 0 {
		return nil
	}
	var failed error
	for _, to := range copies {
		err := m.host.Disks.Do(string(to.Dir()), diskTimeout, func() error { return m.keyring.CopyTo(to, time.Now()) })
		failed = errors.Join(failed, err)
	}
	if failed != nil {
		m.setCACopy(agentapi.CACopyMissing)
		return failed
	}
	m.setCACopy(agentapi.CACopyCurrent)
	return nil
}

// recopyCA updates the copies after the CA was changed, and reports whether a convergence has to retry that.
// It writes only to disks that are mounted and that the last convergence copied to. The caller holds the agent's turn
// semaphore.
func (m *Manager) recopyCA() (retry bool) {
	spec := m.host.Spec()
	m.mu.Lock()
	state := m.mu.caCopy
	m.mu.Unlock()
	if len(caCopies(spec)) == 0 {
		return false
	}
	return m.host.StoreUnmounted(spec) || state != agentapi.CACopyCurrent || m.CopyCA(spec) != nil
}

func (m *Manager) setCACopy(state agentapi.CACopy) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.caCopy = state
	if m.mu.pki != nil {
		seen := *m.mu.pki
		seen.CACopy, m.mu.pki = state, &seen
	}
}

// caCopyLocked returns the state of the copies. The caller holds m.mu.
func (m *Manager) caCopyLocked(spec *agentapi.Spec) agentapi.CACopy {
	if m.mu.caCopy == "" && len(caCopies(spec)) > 0 {
		return agentapi.CACopyUnread
	}
	return m.mu.caCopy
}
