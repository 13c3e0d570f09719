// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestNode checks that /ui/data in a real cluster has the node's peers and counts its writes. It fails if engine/node
// does not call Latency.Add.
func TestNode(t *testing.T) {
	c := cluster.New(t, cluster.Options{Stores: 2})
	c.Leader("default")
	c.Leader("p2")
	follower := c.Follower("default")
	url := "http://" + c.Node(follower).HTTPAddr()
	data := fetch(t, url+"/ui/data")
	for _, name := range c.Names() {
		if !strings.Contains(data, `"Node":`+quote(name)) {
			t.Errorf("node %s is missing", name)
		}
	}
	for _, s := range c.Config(follower).Stores {
		if !strings.Contains(data, `"path":`+quote(s.Path)) {
			t.Errorf("store %s is missing", s.Path)
		}
	}
	cluster.Eventually(t, "a second with a write through a follower", func() error {
		c.Put(follower, "key", "value")
		var a struct {
			Columns map[string][]*float64 `json:"columns"`
		}
		body := fetch(t, url+"/ui/data")
		if err := json.Unmarshal([]byte(body), &a); err != nil {
			t.Fatal(err)
		}
		for i, applied := range a.Columns["applied"] {
			writes, p99 := a.Columns["writes"][i], a.Columns["p99"][i]
			if applied != nil && *applied > 0 && writes != nil && *writes > 0 && p99 != nil && *p99 > 0 {
				return nil
			}
		}
		return fmt.Errorf("the columns have no write: %s", body[strings.LastIndex(body, `"times"`):])
	})
}

func fetch(t *testing.T, url string) string {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	if r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %d %s", url, r.StatusCode, b)
	}
	return string(b)
}
