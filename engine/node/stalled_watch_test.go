// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// A follower whose disks all hang still receives heartbeats, but applies nothing. Its watches must not stay silent.
func TestBlockingQueryFailsWhileDisksHang(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Side: true, Configure: steadyTiming})
	leader, follower := c.Leader("default"), c.Follower("default")
	n, index := c.Node(follower), c.Put(leader, "k", "old").Index
	awaitResponses(t, n, "", "200", "GET /_status/ready")
	awaitResponses(t, n, "", "200 old", "GET /v1/kv/k?raw&stale") // applying it later would wake the watch
	var watch sync.WaitGroup
	watch.Go(func() {
		expectResponses(t, n, "", "500 "+httpapi.ErrNoLeader.Error(), fmt.Sprint("GET /v1/kv/k?wait=20s&index=", index))
	})
	awaitWatches(t, n, 1)
	c.Data(follower).Freeze()
	c.Side(follower).Freeze()
	c.Put(leader, "k", "new")
	watch.Wait()
	expectResponses(t, n, "", "503", "GET /_status/ready")
	c.Thaw()
	awaitResponses(t, n, "", "200", "GET /_status/ready")
}
