// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A follower receives the restores, and its own data quota is too small for them. The test fails if that follower decides, and if
// the leader does not.
func TestLeaderAppliesTheQuotaToARestoreOfKeys(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		follower := c.Follower("default")
		c.Stop(follower)
		c.Config(follower).Limits.DataQuota = 64 << 10
		c.Start(follower)
		c.awaitKVHistory()
		c.Put(leader, "k", strings.Repeat("v", 100<<10))
		time.Sleep(time.Second) // virtual time
		point := kv.RestorePoint{Keys: kv.KeySpan{Key: "k"}, At: time.Now()}
		time.Sleep(time.Second)
		restore := kv.RestoreKeys(point, c.Put(leader, "k", "").Index)
		for _, tc := range []struct {
			quota string
			want  error
		}{{"1KiB", node.ErrQuota}, {"1MiB", nil}} {
			c.setSetting(settings.PrefixQuota+"k", tc.quota)
			res, err := c.Node(follower).Apply(t.Context(), "default", restore)
			if !errors.Is(err, tc.want) || res.OK != (tc.want == nil) {
				t.Errorf("with a quota of %s: got %+v and %v, want %v", tc.quota, res, err, tc.want)
			}
		}
	})
}
