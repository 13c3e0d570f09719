// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package consul

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// keyMetrics are those of Consul's dashboard and monitoring guide that a single server of both products has.
var keyMetrics = strings.Fields(`acl_ResolveToken autopilot_failure_tolerance autopilot_healthy catalog_deregister catalog_register
	dns_domain_query dns_ptr_query kvs_apply raft_apply raft_commitTime raft_state_candidate raft_state_leader
	raft_thread_fsm_saturation raft_thread_main_saturation runtime_alloc_bytes runtime_sys_bytes runtime_total_gc_pause_ns
	server_isLeader txn_apply`)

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
	const config = agentACLConfig + `telemetry { prometheus_retention_time = "10m", disable_hostname = true }`
	want := metricShapes(t, startConsul(t, config))
	got := metricShapes(t, startServer(t, "holdfast", "serf_lan = -1", config, "-profile=consul"))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-Consul +Holdfast:\n%s", diff)
	}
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
