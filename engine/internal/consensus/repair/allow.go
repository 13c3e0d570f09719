// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// allowFile, in a store, overrides a cached storage.auto_repair=false for one repair. Changing the setting needs a leader,
// which the cluster may lack until that repair. A leader's setting still takes precedence.
const allowFile = "allow-repair"

func (a *attempts) allowPath() string {
	return filepath.Join(a.Stores.ClosedLog(a.store).StorePath, allowFile)
}

// settings returns the settings that apply while no leader responds.
func (a *attempts) settings() map[string]string {
	if _, err := os.Stat(a.allowPath()); err == nil {
		return nil // the defaults allow repairs
	}
	return a.Stores.CachedSettings()
}

// consumeAllowance deletes allowFile after a repair.
func (a *attempts) consumeAllowance() {
	err := vfs.OS{}.Remove(a.allowPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.Logger.Warn("could not delete the file that allowed a repair: delete it, or it allows the next one too", "error", err)
	}
}
