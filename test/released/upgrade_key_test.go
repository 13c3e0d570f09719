// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// lastWithoutKeyProof is the last release whose server port ignores the gossip key.
const lastWithoutKeyProof = "cca7420e"

// A keyedCluster has three servers without TLS.
type keyedCluster struct {
	t     *testing.T
	ports []int // the servers' ports
}

// engine returns a stopped engine that joins the cluster. A port of 0 selects a free one.
func (c keyedCluster) engine(name, key string, isServer bool, port int) *server {
	free := freeport.GetN(c.t, 2)
	var join []string
	for _, port := range c.ports {
		join = append(join, fmt.Sprint("127.0.0.1:", port))
	}
	dir := c.t.TempDir()
	config := map[string]any{
		"node_name": name, "server": isServer, "data_dir": filepath.Join(dir, "data"), "bind_addr": "127.0.0.1", "retry_join": join,
		"ports": map[string]int{"server": cmp.Or(port, free[0]), "http": free[1], "dns": -1}, "encrypt": base64.StdEncoding.EncodeToString([]byte(key)),
	}
	if port != 0 {
		config["bootstrap_expect"] = len(c.ports)
	}
	file := filepath.Join(dir, "engine.json")
	text, err := json.Marshal(config)
	if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		c.t.Fatal(err)
	}
	s := &server{name: name, http: fmt.Sprint("127.0.0.1:", free[1]), args: []string{"engine", "-config-file", file}}
	c.t.Cleanup(func() {
		_ = s.end() // the test has already checked the relevant exits
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, s.log.String())
		}
	})
	return s
}

func (s *server) awaitWrite(t *testing.T) {
	t.Helper()
	c := s.client(t)
	defer c.Close()
	cluster.Eventually(t, "a write through "+s.name, func() error { return c.Put(t.Context(), "k", []byte("v"), api.Write{}) })
}

func (s *server) awaitLog(t *testing.T, text string) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("%s to log %q", s.name, text), func() error {
		if !strings.Contains(s.log.String(), text) {
			return errors.New("it has not")
		}
		return nil
	})
}

// awaitException waits until a node's status names exactly these nodes as needing the exception, or reports none for "".
func (s *server) awaitException(t *testing.T, want string) {
	t.Helper()
	c := s.client(t)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // the exception outlasts the last older node by 45 s
	defer cancel()
	for {
		status, err := c.Stores(ctx)
		got := ""
		for _, p := range status.Problems {
			if strings.Contains(p.What, "does not require the gossip key") {
				got = p.Why
			}
		}
		if err == nil && got == want {
			return
		}
		if !retry.Sleep(ctx, 200*time.Millisecond) {
			t.Fatalf("%s makes the exception for %q, want %q: %v", s.name, got, want, err)
		}
	}
}

// writeThrough writes until stop is closed, and fails the test for any error or lost key.
func writeThrough(t *testing.T, stop <-chan struct{}, nodes ...*server) {
	var addresses []string
	for _, s := range nodes {
		addresses = append(addresses, s.http)
	}
	c, err := api.New(api.Config{Addresses: addresses})
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	prefix := nodes[0].name + "/"
	for written := 0; ; written++ {
		select {
		case <-stop:
			keys, _, err := c.Keys(t.Context(), prefix, "", api.Read{Consistency: api.Consistent})
			if err != nil || len(keys) != written {
				t.Errorf("%d of %d keys below %s exist: %v", len(keys), written, prefix, err)
			}
			t.Logf("%d writes below %s", written, prefix)
			return
		case <-time.After(10 * time.Millisecond):
		}
		if err := c.Put(t.Context(), fmt.Sprint(prefix, written), nil, api.Write{}); err != nil {
			t.Errorf("write %d below %s: %v", written, prefix, err)
		}
	}
}

// TestUpgradeWithGossipKey upgrades a cluster without TLS under load. It keeps strangers out once the last node is upgraded.
//
//holdfast:suite testupgrade
func TestUpgradeWithGossipKey(t *testing.T) {
	before, now := os.Getenv("HOLDFAST_RELEASED_BINARY"), os.Getenv("HOLDFAST_BINARY")
	if before == "" || *release != lastWithoutKeyProof {
		t.Skipf("requires HOLDFAST_RELEASED_BINARY of %s: run make testupgrade", lastWithoutKeyProof)
	}
	const key, otherKey = "0123456789abcdef", "fedcba9876543210"
	c := keyedCluster{t, freeport.GetN(t, 3)}
	var servers []*server
	for i, name := range []string{"a", "b", "c"} {
		servers = append(servers, c.engine(name, key, true, c.ports[i]))
	}
	a, web := servers[0], c.engine("web", key, false, 0)
	added := c.engine("added", key, false, 0)
	for _, s := range append(slices.Clone(servers), web) {
		s.start(t, before)
	}
	for _, s := range append(slices.Clone(servers), web) {
		s.awaitWrite(t)
	}

	stop := make(chan struct{})
	var writers sync.WaitGroup
	stopWriters := sync.OnceFunc(func() {
		close(stop)
		writers.Wait()
	})
	defer stopWriters()
	writers.Go(func() { writeThrough(t, stop, servers...) })
	writers.Go(func() { writeThrough(t, stop, web, a) })

	added.start(t, now) // a new node, while all others are older
	added.awaitWrite(t)
	a.change(t, now)
	a.awaitException(t, "b; c; web")
	a.change(t, before) // roll back
	for _, s := range servers {
		s.change(t, now)
	}
	a.awaitException(t, "web")
	if err := web.end(); err != nil {
		t.Fatal(err)
	}
	web.start(t, now)
	web.awaitWrite(t)
	for _, s := range append(slices.Clone(servers), web, added) {
		s.awaitException(t, "")
	}
	for _, s := range servers { // the decision must survive this
		s.change(t, now)
	}
	stopWriters()

	stranger, older := c.engine("stranger", otherKey, true, 0), c.engine("older", otherKey, true, 0)
	stranger.start(t, now)
	older.start(t, before)
	stranger.awaitLog(t, "the two nodes have different ones")
	for _, s := range servers {
		s.awaitLog(t, "the two nodes have different ones")
		s.awaitLog(t, "the caller has none, or runs 0.5.0 or earlier")
	}
	for _, s := range []*server{stranger, older} {
		if strings.Contains(s.log.String(), "discovered the cluster") {
			t.Errorf("%s has joined", s.name)
		}
	}
}
