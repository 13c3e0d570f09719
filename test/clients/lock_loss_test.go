// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"fmt"
	"sync"
	"testing"
	"time"

	consul "github.com/hashicorp/consul/api"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// With default timing and a 15 s TTL, a holder whose server is cut off is notified while it still holds the lock.
func TestLockHolderAtIsolatedServer(t *testing.T) {
	t.Parallel()
	c := startWith(t, cluster.Options{Servers: 5, Configure: func(cfg *node.Config) { cfg.Timing = node.Timing{} }})
	servers := map[string]string{"leader": c.Leader("default"), "follower": c.Follower("default")}
	lost := map[string]<-chan struct{}{} // by key
	for role, name := range servers {
		theirs := client(t, c, name)
		for _, retries := range []int{0, 3} { // the defaults of the library and of `consul lock`
			session, _, err := theirs.Session().CreateNoChecks(&consul.SessionEntry{TTL: "15s"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			key := fmt.Sprintf("%s/consul-with-%d-retries", role, retries)
			lock := must(theirs.LockOpts(&consul.LockOptions{Key: key, Session: session, MonitorRetries: retries, MonitorRetryTime: time.Second}))(t)
			lost[key] = must(lock.Lock(nil))(t)
		}
		ours := must(api.New(api.Config{Addresses: []string{c.Node(name).HTTPAddr()}}))(t)
		defer ours.Close()
		lost[role+"/holdfast"] = must(ours.Lock(t.Context(), role+"/holdfast", api.LockOptions{}))(t).Lost()
		cluster.Eventually(t, "the holders' watches", func() error {
			if n := c.Node(name).Waiting(); n < 3 {
				return fmt.Errorf("%d watches", n)
			}
			return nil
		})
	}
	c.Isolate(servers["leader"], true)
	c.Isolate(servers["follower"], true)
	cut := time.Now()
	majority := client(t, c, c.LeaderOther("default", servers["leader"]))
	var wg sync.WaitGroup
	for key, notified := range lost {
		wg.Go(func() {
			select {
			case <-notified:
				t.Logf("%s: notified after %v", key, time.Since(cut).Round(100*time.Millisecond))
			case <-time.After(time.Minute):
				t.Errorf("%s: not notified", key)
			}
			if pair, _, err := majority.KV().Get(key, nil); err != nil || pair == nil || pair.Session == "" {
				t.Errorf("%s: the session expired first: %+v, %v", key, pair, err)
			}
		})
	}
	wg.Wait()
}
