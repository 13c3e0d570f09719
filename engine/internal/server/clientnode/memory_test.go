// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func TestOnlyANeededFilePreventsTheStart(t *testing.T) {
	for _, tc := range []struct {
		unreadable string
		awaitJoin  bool
		want       error
	}{
		{knownFile, false, syscall.EIO},
		{gossip.MemoryFile, true, syscall.EIO},
		{gossip.MemoryFile, false, nil},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, tc.unreadable), []byte(`{"version":1}`), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(iohook.Install(dir, func(call iohook.Call) error {
			if filepath.Base(call.Path) == tc.unreadable {
				return syscall.EIO
			}
			return nil
		}))
		c := &Client{cfg: Options{Dir: dir}}
		c.cfg.Gossip = &frontend.Gossip{AwaitJoin: tc.awaitJoin}
		c.cfg.Logger = hclog.NewNullLogger()
		c.front = frontend.New(c.cfg.Options)
		if err := c.recallCluster(); !errors.Is(err, tc.want) {
			t.Errorf("%s, AwaitJoin %t: %v, want %v", tc.unreadable, tc.awaitJoin, err, tc.want)
		}
	}
}
