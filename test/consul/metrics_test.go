// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// keyMetrics are those of Consul's dashboard and monitoring guide that a single server of both products has.
var keyMetrics = strings.Fields(`acl_ResolveToken autopilot_failure_tolerance autopilot_healthy catalog_deregister catalog_register
	dns_domain_query dns_ptr_query kvs_apply raft_apply raft_commitTime raft_state_candidate raft_state_leader
	raft_thread_fsm_saturation raft_thread_main_saturation runtime_alloc_bytes runtime_sys_bytes runtime_total_gc_pause_ns
	rpc_queries_blocking rpc_request server_isLeader txn_apply`)

const prometheusPath = "/v1/agent/metrics?format=prometheus"

// metricShapes runs a workload until all keyMetrics exist, and returns their types and series without the values.
func metricShapes(t *testing.T, s *server) []string {
	t.Helper()
	var text, missing string
	wait.Within(t, patience, "all key metrics exist", func() bool {
		s.must(t, http.MethodPut, "/v1/kv/k", rootToken, "v")
		s.must(t, http.MethodPut, "/v1/txn", rootToken, `[{"KV": {"Verb": "delete", "Key": "k"}}]`)
		s.must(t, http.MethodPut, "/v1/catalog/register", rootToken, `{"Node": "ext", "Address": "127.0.0.9"}`)
		s.must(t, http.MethodPut, "/v1/catalog/deregister", rootToken, `{"Node": "ext"}`)
		for name, kind := range map[string]uint16{"n1.node.consul.": dns.TypeA, "1.0.0.127.in-addr.arpa.": dns.TypePTR} {
			_, _ = dns.Exchange(new(dns.Msg).SetQuestion(name, kind), s.dns) // the next round repeats a lost query
		}
		text = s.must(t, http.MethodGet, prometheusPath, rootToken, "")
		missing = strings.Join(slices.DeleteFunc(slices.Clone(keyMetrics), func(name string) bool {
			return strings.Contains(text, "# TYPE consul_"+name+" ")
		}), " ")
		return missing == ""
	}, &missing)
	name := "consul_(" + strings.Join(keyMetrics, "|") + ")"
	return regexp.MustCompile(`(?m)^(# TYPE `+name+` \w+|`+name+`(_sum|_count)?(\{.*\})? )`).FindAllString(text, -1)
}

func TestDifferentialMetrics(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("the profile follows the metrics of Consul 1.21")
	}
	dir := filepath.Join(t.TempDir(), "certs")
	testca.New(t, "ca").Issue("server.dc1.consul").Write(dir) // for 12 hours
	config := agentACLConfig + fmt.Sprintf(`telemetry { prometheus_retention_time = "10m", disable_hostname = true }
		tls { defaults { ca_file = "%[1]s/ca.crt", cert_file = "%[1]s/node.crt", key_file = "%[1]s/node.key" } }`, dir)
	consul := startConsul(t, config)
	holdfast := startServer(t, "holdfast", "serf_lan = -1", config, "-profile=consul")
	if diff := cmp.Diff(metricShapes(t, consul), metricShapes(t, holdfast)); diff != "" {
		t.Errorf("-Consul +Holdfast:\n%s", diff)
	}
	for name, s := range map[string]*server{"Consul": consul, "Holdfast": holdfast} {
		t.Run(name, func(t *testing.T) {
			want := map[string]float64{"autopilot_healthy": 1, "autopilot_failure_tolerance": 0, "server_isLeader": 1}
			for _, sample := range []string{"kvs_apply_count", "txn_apply_count", "catalog_deregister_count"} {
				want[sample] = s.metric(sample) + 1
			}
			metricShapes(t, s) // one round, because all metrics exist
			for metric, value := range want {
				s.awaitMetric(t, metric, value, value)
			}
			s.awaitMetric(t, "agent_tls_cert_expiry", 11*3600, 12*3600)
		})
	}

	// Consul has blocking queries of its own, and its gauge does not fall when one returns.
	holdfast.awaitMetric(t, "rpc_queries_blocking", 0, 0)
	go holdfast.try(http.MethodGet, "/v1/kv/none?index="+holdfast.index(t, "/v1/kv/none"), rootToken, "") //nolint:errcheck // only its wait matters
	holdfast.awaitMetric(t, "rpc_queries_blocking", 1, 1)
	holdfast.must(t, http.MethodPut, "/v1/kv/none", rootToken, "v")
	holdfast.awaitMetric(t, "rpc_queries_blocking", 0, 0)
}

func (s *server) index(t *testing.T, path string) string {
	t.Helper()
	r, err := s.try(http.MethodGet, path, rootToken, "")
	if err != nil {
		t.Fatal(err)
	}
	return r.header.Get("X-Consul-Index")
}

// metric returns the value of a series without labels, or NaN.
func (s *server) metric(name string) float64 {
	r, _ := s.try(http.MethodGet, prometheusPath, rootToken, "") // the body is then empty
	_, rest, _ := strings.Cut(r.body, "\nconsul_"+name+" ")
	value := math.NaN()
	_, _ = fmt.Sscan(rest, &value) // it stays NaN
	return value
}

func (s *server) awaitMetric(t *testing.T, name string, least, most float64) {
	t.Helper()
	var last string
	wait.Within(t, patience, fmt.Sprintf("%s is from %v to %v", name, least, most), func() bool {
		value := s.metric(name)
		last = fmt.Sprint(value)
		return least <= value && value <= most
	}, &last)
}

// A client node counts its requests, and counts them as failed once its server is gone.
func TestRPCAlertFires(t *testing.T) {
	t.Parallel()
	p := freeport.GetN(t, 3)
	s := startServer(t, "holdfast", fmt.Sprint("serf_lan = ", p[0]), "", "-profile=consul")
	config := fmt.Sprintf(`node_name = "c" data_dir = %q retry_join = ["127.0.0.1:%d"] performance { rpc_hold_timeout = "2s" }
		ports { server = %d http = %d dns = -1 serf_lan = -1 }`, t.TempDir(), p[0], p[1], p[2])
	client := &server{process: background(t, command(program(t, "holdfast"), "-profile=consul", "agent", "-hcl", config)), http: fmt.Sprint("127.0.0.1:", p[2])}
	write := func() bool {
		r, err := client.try(http.MethodPut, "/v1/kv/k", "", "v")
		return err == nil && r.status == http.StatusOK
	}
	wait.Within(t, patience, "the client node has joined", write)
	sent, failed, received := client.metric("client_rpc"), client.metric("client_rpc_failed"), s.metric("rpc_request")
	const writes = 100
	for range writes {
		client.must(t, http.MethodPut, "/v1/kv/k", "", "v")
	}
	client.awaitMetric(t, "client_rpc", sent+writes, sent+2*writes-1) // the node also has requests of its own
	s.awaitMetric(t, "rpc_request", received+writes, received+2*writes-1)
	client.awaitMetric(t, "client_rpc_failed", failed, failed)
	s.stop(syscall.SIGKILL)
	if write() {
		t.Error("a write succeeds without a server")
	}
	client.awaitMetric(t, "client_rpc_failed", failed+1, math.Inf(1))
}

// Every remaining server reports a failed one, and the last one reports that it has no leader.
func TestAutopilotAlertFires(t *testing.T) {
	t.Parallel()
	path := program(t, "holdfast")
	ports := freeport.GetN(t, 2)
	var servers []*server
	for i := 1; i <= 3; i++ {
		config := fmt.Sprintf(`server = true bootstrap_expect = 3 node_name = "n%d" bind_addr = "127.0.0.%[1]d" client_addr = "127.0.0.%[1]d"
			data_dir = %q retry_join = ["127.0.0.1:%d"] ports { server = %[3]d http = %d dns = -1 serf_lan = -1 }`, i, t.TempDir(), ports[0], ports[1])
		p := background(t, command(path, "-profile=consul", "agent", "-hcl", config))
		servers = append(servers, &server{process: p, http: fmt.Sprintf("127.0.0.%d:%d", i, ports[1])})
	}
	for i, want := range [][]string{
		{"autopilot_healthy 1", "autopilot_failure_tolerance 1"},
		{"autopilot_healthy 0", "autopilot_failure_tolerance 0"},
		{"autopilot_healthy 0", "autopilot_failure_tolerance 0", "server_isLeader 0"},
	} {
		for _, s := range servers[i:] {
			wait.Within(t, patience, fmt.Sprint(s.http, " reports ", want), func() bool {
				r, err := s.try(http.MethodGet, prometheusPath, "", "")
				return err == nil && !slices.ContainsFunc(want, func(line string) bool { return !strings.Contains(r.body, "\nconsul_"+line+"\n") })
			})
		}
		servers[i].stop(syscall.SIGKILL)
	}
}

func TestOnlyAppliedWritesAreMeasured(t *testing.T) {
	t.Parallel()
	s := startServer(t, "holdfast", "serf_lan = -1", agentACLConfig, "-profile=consul")
	metricShapes(t, s)
	counts := regexp.MustCompile(`(?m)^consul_(kvs_apply|txn_apply|catalog_(de)?register)_count .*`)
	before := counts.FindAllString(s.must(t, http.MethodGet, prometheusPath, rootToken, ""), -1)
	for _, r := range []struct{ path, token, body string }{
		{"/v1/kv/k", "unknown", "v"},
		{"/v1/kv/k?cas=1", rootToken, "v"},
		{"/v1/txn", rootToken, `[{"KV": {"Verb": "get-tree", "Key": "k"}}]`},
		{"/v1/txn", rootToken, `[{"KV": {"Verb": "cas", "Key": "k", "Index": 1}}]`},
		{"/v1/catalog/register", rootToken, `{}`},
		{"/v1/catalog/deregister", "unknown", `{"Node": "ext"}`},
	} {
		if _, err := s.try(http.MethodPut, r.path, r.token, r.body); err != nil {
			t.Fatal(err)
		}
	}
	after := counts.FindAllString(s.must(t, http.MethodGet, prometheusPath, rootToken, ""), -1)
	if len(before) != 4 || !slices.Equal(before, after) {
		t.Errorf("the counts are %q, and were %q", after, before)
	}
}
