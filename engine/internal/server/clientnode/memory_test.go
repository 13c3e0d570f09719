// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func TestUnreadableClusterPreventsTheStart(t *testing.T) {
	for _, name := range []string{knownFile, gossip.MemoryFile} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(`{"version":1}`), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(iohook.Install(dir, func(iohook.Call) error { return syscall.EIO }))
		c := &Client{cfg: Options{Dir: dir}}
		c.cfg.Gossip = &frontend.Gossip{}
		if err := c.recallCluster(); !errors.Is(err, syscall.EIO) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
