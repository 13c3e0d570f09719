// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/heaviest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// as sends a request with a token through the client node. The status is 0 if there is no response.
func (s *site) as(ctx context.Context, token, method, path, body string) (status int, text string) {
	req, err := http.NewRequestWithContext(ctx, method, s.client+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body) // a truncated body fails the caller's check
	return resp.StatusCode, string(b)
}

// TestUsageOfServers checks the source of the Usage page, through a client node and with default deny.
func TestUsageOfServers(t *testing.T) {
	const (
		path     = "/v1/operator/usage/servers"
		secret   = "7c0e1f52-0000-4000-8000-00000000000b"
		accessor = "a11e1f52-0000-4000-8000-00000000000c"
	)
	s := newSite(t)
	// send repeats a request until it has the status, because an election may interrupt it.
	send := func(token, method, path, body string, want int) (text string) {
		t.Helper()
		cluster.Eventually(t, method+" "+path, func() error {
			var status int
			if status, text = s.as(t.Context(), token, method, path, body); status != want {
				return fmt.Errorf("%d %s", status, text)
			}
			return nil
		})
		return text
	}
	send(rootToken, "PUT", "/v1/acl/policy", `{"Name": "team", "Rules": `+quote(`operator = "read"`+"\n"+`key_prefix "team/" { policy = "write" }`)+`}`, http.StatusOK)
	send(rootToken, "PUT", "/v1/acl/token", `{"AccessorID": "`+accessor+`", "SecretID": "`+secret+`", "Policies": [{"Name": "team"}]}`, http.StatusOK)
	send(rootToken, "PUT", "/v1/kv/hidden/k", "v", http.StatusOK)
	send(secret, "PUT", "/v1/kv/team/k", "v", http.StatusOK)
	send(rootToken, "PUT", "/v1/operator/settings", `{"settings": {"quota.prefix.team/": "1KiB"}}`, http.StatusOK)
	large := strings.Repeat("AAAA", 1024) // also valid as base64
	send(secret, "PUT", "/v1/kv/team/large", large, http.StatusInsufficientStorage)
	send(secret, "PUT", "/v1/txn", `[{"KV": {"Verb": "set", "Key": "team/large", "Value": "`+large+`"}}]`, http.StatusInsufficientStorage)

	ctx, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	// The first watch is relayed. The second is served from a view, which counts for its prefix but is charged to the node.
	for _, mode := range []string{"consistent", "stale"} {
		watcher.Go(func() {
			for ctx.Err() == nil {
				s.as(ctx, secret, "GET", "/v1/kv/team/?recurse&index=1000000&"+mode, "")
			}
		})
	}

	cluster.Eventually(t, "the usage of the team", func() error {
		text := send(secret, "GET", path, "", http.StatusOK)
		if strings.Contains(text, "hidden") || strings.Contains(text, secret) || strings.Contains(text, rootToken) {
			t.Fatalf("the response reveals a name or a secret: %s", text)
		}
		var servers []api.NodeUsage
		if err := json.Unmarshal([]byte(text), &servers); err != nil {
			return err
		}
		var prefix, client api.Activity
		for _, u := range servers {
			i := slices.IndexFunc(u.Prefixes, func(p api.PrefixUsage) bool { return p.Prefix == "team/" })
			if i < 0 || u.Prefixes[i].DataBytes == 0 || u.OtherPrefixes == nil || u.OtherPrefixes.DataBytes == 0 {
				return fmt.Errorf("server %s lacks data: %s", u.Node, text)
			}
			prefix = heaviest.Sum(prefix, u.Prefixes[i].Activity)
			for _, c := range u.Clients {
				if c.Kind == api.ClientToken && c.Name == accessor {
					client = heaviest.Sum(client, c.Activity)
				}
			}
		}
		if len(servers) != 3 || prefix.Requests < 4 || prefix.Watches != 2 || prefix.Refusals < 2 || client.Watches != 1 {
			return fmt.Errorf("the prefix has %+v, and the token %+v: %s", prefix, client, text)
		}
		return nil
	})

	send("", "GET", path, "", http.StatusForbidden)
	send("", "GET", "/v1/agent/usage", "", http.StatusForbidden)
	send(secret, "GET", path+"?top=101", "", http.StatusBadRequest)
	if text := send(secret, "GET", "/v1/agent/usage", "", http.StatusOK); !strings.Contains(text, `"node":"web-1"`) {
		t.Errorf("the client node reports %s", text)
	}
	if text := send("", "GET", "/_status/cluster", "", http.StatusOK); strings.Contains(text, "team/") || strings.Contains(text, accessor) {
		t.Errorf("the public status reveals a name: %s", text)
	}
}
