// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// serverLog has the forms in which Consul 1.21 logs its clients.
const serverLog = `
{"@message": "Request finished", "from": "10.0.0.5:40000", "method": "GET", "url": "/v1/kv/secret/name?token=<hidden>"}
{"@message": "Request finished", "from": "10.0.0.5:40001", "method": "GET", "url": "/v1/kv/other"}
{"@message": "Request finished", "from": "10.0.0.6:40000", "method": "GET", "url": "/v1/kv/?recurse&holdfast-migrate"}
{"@message": "Request finished", "from": "10.0.0.6:40000", "method": "GET", "url": "/v1/status/leader"}
{"@message": "Request finished", "from": "10.0.0.6:40000", "method": "GET", "url": "/v1/agent/metrics?format=prometheus"}
{"@message": "something else", "name": {"an": "object"}, "from": 3}
{"@message": "Request finished", "from": "@", "method": "PUT", "url": "/v1/txn"}
{"@message": "request served from client", "client": "10.0.0.7:5353", "name": "web.service.consul."}
{"@message": "request served from client", "client": "10.0.0.8:5353", "question": {"Name": "example.com."}}
{"@message": "RPC exceeded allowed rate limit", "rpc": "KVS.Apply", "source_addr": {"IP": "10.0.0.9", "Port": 1}}
{"@message": "RPC exceeded allowed rate limit", "rpc": "KVS.Apply", "source_addr": {"IP": "10.0.0.1", "Port": 1}}
{"@message": "RPC exceeded allowed rate limit", "rpc": "KVS.Apply", "source_addr": null}
{"@message": "RPC exceeded allowed rate limit", "rpc": "Catalog.Register", "source_addr": {"IP": "10.0.0.10", "Port": 1}}
`

func TestCallers(t *testing.T) {
	t.Parallel()
	follow := func(handler http.HandlerFunc) ([]Caller, error) {
		s := httptest.NewServer(handler)
		defer s.Close()
		fence := Fence{{Node: "a", host: "10.0.0.1", client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}}
		return fence.Callers(t.Context(), time.Second)
	}
	got := must(follow(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, serverLog)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))(t)
	want := []Caller{
		{Address: "10.0.0.5", Server: "a", Request: "GET /v1/kv"},
		{Address: "10.0.0.7", Server: "a", Request: "DNS"},
		{Address: "10.0.0.9", Server: "a", Request: "a refused write", Retries: true},
		{Address: "a local program", Server: "a", Request: "PUT /v1/txn"},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("callers (-want +got):\n%s", d)
	}
	if _, err := follow(func(http.ResponseWriter, *http.Request) {}); !IsTransient(err) {
		t.Errorf("a log that ends early is no evidence, but the error is %v", err)
	}
}

func TestPartners(t *testing.T) {
	t.Parallel()
	const self = `{"Config": {"Datacenter": "dc1", "PrimaryDatacenter": %q}}`
	for name, tc := range map[string]struct {
		primary, members string
		peerings         reply
		want             []string
	}{
		"alone":            {primary: "dc1", members: `[{"Tags": {"dc": "dc1"}, "Status": 1}]`},
		"without features": {members: "null", peerings: reply{status: http.StatusInternalServerError}},
		"one has left":     {members: `[{"Tags": {"dc": "dc2"}, "Status": 3}]`},
		"one has failed":   {members: `[{"Tags": {"dc": "dc2"}, "Status": 4}, {"Tags": {"dc": "dc2"}, "Status": 4}]`, want: []string{"the datacenter dc2"}},
		"a secondary":      {primary: "dc0", want: []string{"the datacenter dc0"}},
		"peered":           {peerings: reply{body: `[{"Name": "p", "State": "ACTIVE"}, {"Name": "q", "State": "TERMINATED"}]`}, want: []string{"the peer p"}},
	} {
		cfg := fakeConsul(t, map[string]reply{
			"/v1/agent/self": {body: fmt.Sprintf(self, tc.primary)}, "/v1/agent/members": {body: tc.members}, "/v1/peerings": tc.peerings,
		})
		got := must(Fleet{&consul{client: must(newClient(cfg))(t)}}.Partners(t.Context()))(t)
		if d := cmp.Diff(tc.want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}
