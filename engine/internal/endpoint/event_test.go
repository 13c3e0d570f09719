// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// gossiper is a backend with a gossip pool.
type gossiper struct {
	*endpointtest.Memory
	pool *gossip.Pool
}

func (g gossiper) Gossip() *gossip.Pool { return g.pool }

// newcomer is the search of a server that has not joined a cluster yet.
type newcomer struct{}

func (newcomer) AwaitsJoin() bool                          { return true }
func (newcomer) JoinCluster(context.Context, string) error { return nil }

// Clients retry a 503, but take a 501 to mean that the feature is missing.
func TestGossipRequestsBeforeJoining(t *testing.T) {
	without := endpointtest.NewMemory()
	for want, backend := range map[int]wiring.Backend{
		http.StatusNotImplemented:     wiring.ForServer(without),
		http.StatusServiceUnavailable: wiring.ForPending(without, newcomer{}),
	} {
		server := httptest.NewServer(wiring.NewHandler(wiring.Config{Backend: backend, Access: endpointtest.NoACLs{}}))
		t.Cleanup(server.Close)
		for path, method := range map[string]string{"/v1/event/fire/deploy": http.MethodPut, "/v1/operator/keyring": http.MethodGet} {
			status, header, text := doWithHeader(t, method, server.URL+path, nil)
			if status != want {
				t.Errorf("%s %s: %d %s, want %d", method, path, status, text, want)
			}
			if want == http.StatusServiceUnavailable && header.Get(api.NotReadyHeader) == "" {
				t.Errorf("%s %s lacks the header with which a client tries its next node", method, path)
			}
		}
	}
}

// TestEvents checks that a list contains the requested events that the caller may read, and that its index is that of
// its newest event. Clients use the index to skip old events and to wait for new ones.
func TestEvents(t *testing.T) {
	g := startGuarded(t, "deny")
	pool := gossip.Start(gossip.Config{Node: "n1", Address: "127.0.0.1:8300"})
	t.Cleanup(pool.Close)
	g.Handler = endpointtest.Handler(gossiper{g.access.Memory, pool}, wiring.Config{Datacenter: "dc1", Access: g.access})
	reader := g.token("reader", `event "deploy" { policy = "read" }`)

	list := func(token, query string) (names []string, index string) {
		t.Helper()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/event/list?"+query, http.NoBody)
		r.Header.Set("X-Consul-Token", token)
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		var events []gossip.Event
		if err := json.Unmarshal(w.Body.Bytes(), &events); err != nil {
			t.Fatal(err, w.Body)
		}
		for _, e := range events {
			names = append(names, e.Name)
		}
		return names, w.Header().Get("X-Consul-Index")
	}
	fire := func(name string) {
		t.Helper()
		_, changed := pool.Events()
		for {
			_, err := pool.Fire(gossip.Event{Name: name})
			if err == nil {
				break
			}
			if t.Context().Err() != nil {
				t.Fatal(err)
			}
			<-time.After(time.Millisecond) // the pool is still starting
		}
		<-changed
	}
	is := func(token, query, want string) (index string) {
		t.Helper()
		names, index := list(token, query)
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
		return index
	}
	if index := is(g.first, "", ""); index != "1" {
		t.Errorf("index without events: got %s, want 1", index)
	}
	fire("deploy")
	deploy := is(g.first, "name=deploy", "deploy")
	fire("secret")
	is(g.first, "", "deploy secret")
	is("", "", "")
	if index := is(reader, "", "deploy"); index != deploy {
		t.Errorf("an unreadable event changed the index from %s to %s", deploy, index)
	}

	// A blocking query for one name does not return for other events.
	for _, test := range []struct{ query, name, want string }{{"name=deploy&index=" + deploy, "deploy", "deploy deploy"}, {"name=first&index=1", "first", "first"}} {
		done := make(chan string)
		go func() {
			names, _ := list(g.first, test.query+"&wait=10m")
			done <- strings.Join(names, " ")
		}()
		fire("secret")
		fire(test.name)
		if got := <-done; got != test.want {
			t.Errorf("%s: %q, want %q", test.query, got, test.want)
		}
	}
}
