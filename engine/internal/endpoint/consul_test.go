// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

// noCatalog is a catalog that the node cannot reach.
type noCatalog struct{ localstate.Catalog }

func (noCatalog) Own(context.Context) (localstate.Listing, error) {
	return localstate.Listing{}, contract.ErrNoLeader
}

// TestConsul runs the scripts in testdata/consul, which record requests and their exact responses. Each was compared
// with Consul's handlers (agent/kvs_endpoint.go, agent/http.go, agent/consul/state/kvs.go). The scripts note deliberate
// differences.
//
//	http            one request: method, target, then headers, a blank line, the body. $ID stands for
//	                the last ID in a response
//	backend         leader=ADDR | leader=none | last-contact=DURATION
func TestConsul(t *testing.T) {
	datadriven.Walk(t, "testdata/consul", func(t *testing.T, path string) {
		b := newBackend()
		id := "$ID"
		services, err := localstate.Open(localstate.Config{Node: "n1", Dir: t.TempDir() + "/services", Catalog: noCatalog{}, Logger: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = services.Close(t.Context()) }()
		h := endpointtest.Handler(b, wiring.Config{Services: services, Metrics: says("inmem"), Prometheus: says("prometheus"), Datacenter: "Dc1", Autopilot: operatorhttp.Autopilot{
			CleanupDeadServers: true, LastContactThreshold: 2 * time.Second, MaxTrailingLogs: 256, MinQuorum: 3, ServerStabilizationTime: 10 * time.Second}})
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "http":
				answer := roundTrip(h, strings.ReplaceAll(d.Input, "$ID", id))
				if m := anID.FindString(answer); m != "" {
					id = m
				}
				return changeTime.ReplaceAllString(strings.ReplaceAll(answer, id, "$ID"), "")
			case "backend":
				for _, a := range d.CmdArgs {
					switch a.Key {
					case "leader":
						b.Leader = strings.TrimPrefix(a.Vals[0], "none")
					case "last-contact":
						var err error
						if b.LastContact, err = time.ParseDuration(a.Vals[0]); err != nil {
							t.Fatal(err)
						}
					}
				}
				return ""
			}
			t.Fatalf("unknown command %q", d.Cmd)
			return ""
		})
	})
}

func newBackend() *endpointtest.Memory {
	b := endpointtest.NewMemory("p2")
	b.Raft = api.RaftConfiguration{Index: 1, Servers: []api.RaftServer{
		{ID: "n1-id", Node: "n1", Address: "127.0.0.1:8300", Leader: true, ProtocolVersion: "3", Voter: true, LastIndex: 7},
		{ID: "n2-id", Node: "n2", Address: "127.0.0.2:8300", ProtocolVersion: "3", Voter: true, LastIndex: 6},
	}}
	b.Servers = contract.Members{Index: 41, Leader: "n1-id", Term: 2, Servers: []contract.Member{
		{ID: "n1-id", Node: "n1", NodeID: "11111111-aaaa", Address: "127.0.0.1:8300", Version: "0.2.0", Voter: true, Alive: true, Healthy: true,
			CreateIndex: 7, ModifyIndex: 7, Since: time.Unix(1700000000, 0), LastTerm: 2, LastIndex: 7},
		{ID: "n2-id", Node: "n2", NodeID: "22222222-aaaa", Address: "127.0.0.2:8300", Version: "0.2.0", Voter: true,
			CreateIndex: 7, ModifyIndex: 41, Since: time.Unix(1700000000, 0), Silent: 12 * time.Second, LastTerm: 2, LastIndex: 6},
	}}
	b.Node = api.NodeStores{Node: "n1", Stores: []api.Store{{ID: "s1", Failover: api.Failover{Mode: "side-disk"}}}}
	return b
}

// anID matches a UUID.
var anID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// changeTime matches the field of a check that Consul does not have.
var changeTime = regexp.MustCompile(`,[\s|]*"StatusChangedAt": ?"[^"]*"`)

func says(text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(text)) })
}

// roundTrip sends a request and formats the response: the status, the sorted headers and the unmodified body.
func roundTrip(h http.Handler, input string) string {
	head, body, _ := strings.Cut(input, "\n\n")
	lines := strings.Split(strings.TrimSpace(head), "\n")
	method, target, _ := strings.Cut(lines[0], " ")
	r := httptest.NewRequest(method, target, strings.NewReader(strings.TrimSuffix(body, "\n")))
	r.Host = "127.0.0.1:8500"
	for _, l := range lines[1:] {
		name, value, _ := strings.Cut(l, ": ")
		if name == "Host" {
			r.Host = value
			continue
		}
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	var b strings.Builder
	fmt.Fprintf(&b, "%d %s\n", w.Code, http.StatusText(w.Code))
	for _, name := range slices.Sorted(maps.Keys(w.Header())) {
		fmt.Fprintf(&b, "%s: %s\n", name, strings.Join(w.Header()[name], " | "))
	}
	if w.Body.Len() > 0 {
		fmt.Fprintf(&b, "| %s", strings.TrimSuffix(strings.ReplaceAll(w.Body.String(), "\n", "\n| "), "\n| "))
		if strings.HasSuffix(w.Body.String(), "\n") {
			b.WriteString("\\n")
		}
		b.WriteByte('\n')
	}
	return b.String()
}
