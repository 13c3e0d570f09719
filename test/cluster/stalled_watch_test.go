// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A follower whose disks hang still receives heartbeats, but applies nothing. Its blocking queries must fail instead of
// silently missing a change.
func TestBlockingQueryFailsWhileDisksHang(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader, follower := c.Leader("default"), c.Follower("default")
		n, index := c.Node(follower), c.Put(leader, "k", "old").Index
		c.awaitResponse(n, "/_status/ready", "")
		c.awaitResponse(n, "/v1/kv/k?raw&stale", "old") // applying it later would wake the watch
		var watch sync.WaitGroup
		watch.Go(func() {
			status, text := c.request(n, http.MethodGet, fmt.Sprint("/v1/kv/k?wait=20s&index=", index), "")
			if status != http.StatusInternalServerError || !strings.HasPrefix(text, node.ErrNoLeader.Error()) {
				t.Errorf("the blocking query returned %d %s", status, text)
			}
		})
		Eventually(t, "the query to block", func() error {
			if n.Waiting() == 0 {
				return errors.New("no query is waiting")
			}
			return nil
		})
		c.Data(follower).Freeze()
		c.Side(follower).Freeze()
		c.Put(leader, "k", "new")
		watch.Wait()
		c.expectResponse(n, "GET /_status/ready", "", http.StatusServiceUnavailable, "")
		c.Thaw()
		c.awaitResponse(n, "/_status/ready", "")
	})
}
