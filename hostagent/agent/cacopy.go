// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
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

// recoverCALocked imports the CA from a data disk if the node has none. The caller has the turn and has mounted the disks.
func (a *Agent) recoverCALocked(spec *agentapi.Spec) []agentapi.Problem {
	copies := caCopies(spec)
	if len(copies) == 0 {
		return nil
	}
	if held, err := a.keyring.Held(time.Now()); err != nil || len(held.CAs) > 0 {
		return nil // certificatesLocked reports the error
	}
	var failed error
	for _, from := range copies {
		held, err := bounded(&a.disks, string(from.Dir()), diskBound, func() (pki.Held, error) { return from.Held(time.Now()) })
		if err == nil && (len(held.CAs) == 0 || held.Cluster != spec.Cluster.ID || held.Node != spec.Node) {
			continue
		}
		if err == nil {
			err = a.disks.Do(string(from.Dir()), diskBound, func() error { return a.keyring.ImportFrom(from, time.Now()) })
		}
		if err == nil {
			a.log.Info("recovered the CA from a data disk", "dir", from.Dir())
			return nil
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", from.Dir(), err))
	}
	if failed != nil {
		return []agentapi.Problem{{What: "the CA on the data disk cannot be read", Why: failed.Error(), At: time.Now(),
			Next: "Check the disk. If the copy is damaged, delete its directory; unless another node has the CA, clients then need new certificates."}}
	}
	a.setCACopy(agentapi.CACopyMissing)
	return nil
}

// copyCALocked updates the copies of the CA on the data disks. The caller has the turn and has mounted the disks.
func (a *Agent) copyCALocked(spec *agentapi.Spec) error {
	copies := caCopies(spec)
	if len(copies) == 0 {
		return nil
	}
	var failed error
	for _, to := range copies {
		err := a.disks.Do(string(to.Dir()), diskBound, func() error { return a.keyring.CopyTo(to, time.Now()) })
		failed = errors.Join(failed, err)
	}
	if failed != nil {
		a.setCACopy(agentapi.CACopyMissing)
		return failed
	}
	a.setCACopy(agentapi.CACopyCurrent)
	return nil
}

// recopyCALocked updates the copies after the CA was changed, and reports whether a convergence has to retry that.
// It writes only to disks that are mounted and that the last convergence copied to. The caller has the turn.
func (a *Agent) recopyCALocked() (retry bool) {
	a.mu.Lock()
	spec, state := a.mu.spec, a.mu.caCopy
	a.mu.Unlock()
	if len(caCopies(spec)) == 0 {
		return false
	}
	unmounted, _ := a.unmounted(spec)
	return unmounted || state != agentapi.CACopyCurrent || a.copyCALocked(spec) != nil
}

func (a *Agent) setCACopy(state agentapi.CACopy) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.caCopy = state
	if a.mu.pki != nil {
		seen := *a.mu.pki
		seen.CACopy, a.mu.pki = state, &seen
	}
}

// caCopyLocked returns the state of the copies. The caller holds a.mu.
func (a *Agent) caCopyLocked() agentapi.CACopy {
	if a.mu.caCopy == "" && len(caCopies(a.mu.spec)) > 0 {
		return agentapi.CACopyUnread
	}
	return a.mu.caCopy
}

// removeCACopy deletes the copy of the CA from a mounted data disk. Erasing a disk removes only its signature.
func removeCACopy(mount string) error { return os.RemoveAll(filepath.Join(mount, disk.CADir)) }
