// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// fakeNode is the routes of a node that the status reads.
type fakeNode struct {
	report *api.NodeStores
	survey *survey
	raft   *api.RaftConfiguration
	write  http.HandlerFunc
}

// fakeNetwork serves the requests for a host, and refuses all others.
type fakeNetwork map[string]fakeNode

func (f fakeNetwork) RoundTrip(r *http.Request) (*http.Response, error) {
	node, ok := f[r.URL.Hostname()]
	if !ok {
		return nil, fmt.Errorf("%s refuses the connection", r.URL.Host)
	}
	w := httptest.NewRecorder()
	node.ServeHTTP(w, r)
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func (n fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body any
	switch {
	case r.URL.Path == "/_status/stores":
		body = n.report
	case r.URL.Path == "/_status/cluster" && n.survey != nil:
		body = n.survey
	case r.URL.Path == "/v1/operator/raft/configuration" && n.raft != nil:
		body = n.raft
	case r.Method != http.MethodGet && n.write != nil:
		n.write(w, r)
		return
	default:
		http.NotFound(w, r)
		return
	}
	if err := json.NewEncoder(w).Encode(body); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// runAt runs a command against a node on the loopback interface.
func runAt(t *testing.T, node fakeNode, c command.Command, args ...string) error {
	t.Helper()
	server := httptest.NewServer(node)
	defer server.Close()
	env := &command.Env{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}
	flags := flag.NewFlagSet("test", flag.ContinueOnError)
	action := c.Define(env, flags)
	if err := flags.Parse(append([]string{"-http-addr", server.Listener.Addr().String()}, args...)); err != nil {
		t.Fatal(err)
	}
	return action(t.Context(), flags.Args())
}

func serverReport(name string) *api.NodeStores {
	state := "Follower"
	if name == "b" {
		state = "Leader"
	}
	return &api.NodeStores{Node: name, ClusterID: "c1", Stores: []api.Store{{Partitions: []api.Partition{{Name: "default", State: state, Leader: "b"}}}}}
}

// surveyBy returns a survey of the servers a, b and c, of which those in missing do not respond.
func surveyBy(observer string, status health.Status, missing string) *survey {
	s := &survey{Observer: observer, Health: health.Verdict{Status: status}, Leaders: map[string]string{"default": "b"}}
	for _, name := range []string{"a", "b", "c"} {
		server := surveyedServer{Name: name, Address: name + ":8300"}
		if strings.Contains(missing, name) {
			server.Error = "no response"
		} else {
			server.Report = serverReport(name)
		}
		s.Servers = append(s.Servers, server)
	}
	return s
}

func TestObserveCluster(t *testing.T) {
	server := func(name string, status health.Status, missing string) fakeNode {
		return fakeNode{report: serverReport(name), survey: surveyBy(name, status, missing)}
	}
	client := &api.NodeStores{Node: "web", ClusterID: "c1", Problems: []api.Problem{{Kind: string(health.Services)}}}
	raft := &api.RaftConfiguration{}
	for _, name := range []string{"a", "b", "c"} {
		raft.Servers = append(raft.Servers, api.RaftServer{ID: name, Node: name, Address: name + ":8300", Voter: true})
	}
	for name, tc := range map[string]struct {
		asked   string
		network fakeNetwork
		want    string
	}{
		"only one server is reachable from here": {"a", fakeNetwork{"a": server("a", health.Healthy, "")},
			"healthy by a: a=report b=report c=report, 0 notes"},
		"through a client node with a problem": {"web", fakeNetwork{"web": {report: client, survey: surveyBy("c", health.Healthy, "")}},
			"degraded by c: a=report b=report c=report web=client, 0 notes"},
		"the first address is down": {"a,b", fakeNetwork{"b": server("b", health.Degraded, "a")},
			"degraded by b: a=unreachable b=report c=report, 0 notes"},
		"only this machine cannot reach a server": {"a,b", fakeNetwork{"b": server("b", health.Healthy, "")},
			"healthy by b: a=report b=report c=report, 1 notes"},
		"an unknown address": {"x,b", fakeNetwork{"b": server("b", health.Healthy, "")},
			"healthy by b: =unreachable a=report b=report c=report, 1 notes"},
		"the asked server is cut off": {"a", fakeNetwork{"a": server("a", health.Unavailable, "bc"), "c": server("c", health.Degraded, "a")},
			"degraded by c: a=report b=report c=report, 0 notes"},
		"a majority is down": {"a", fakeNetwork{"a": server("a", health.Unavailable, "bc")},
			"unavailable by a: a=report b=unreachable c=unreachable, 0 notes"},
		"no survey and no list of servers": {"b", fakeNetwork{"b": {report: serverReport("b")}},
			"healthy by : b=report, 2 notes"},
		"no survey, and only one server is reachable from here": {"b", fakeNetwork{"b": {report: serverReport("b"), raft: raft}},
			"not_observed by : a=unreachable b=report c=unreachable, 1 notes"},
	} {
		t.Run(name, func(t *testing.T) {
			addresses := strings.Fields(strings.ReplaceAll(tc.asked+",", ",", ":8500 "))
			o, err := observeCluster(t.Context(), addresses, api.Config{HTTPClient: &http.Client{Transport: tc.network}})
			if err != nil {
				t.Fatal(err)
			}
			var rows []string
			for _, n := range o.nodes {
				rows = append(rows, n.Name+"="+cmp.Or(storelessState(n), "report"))
			}
			if got := fmt.Sprintf("%s by %s: %s, %d notes", o.verdict.Status, o.observer, strings.Join(rows, " "), len(o.notes)); got != tc.want {
				t.Errorf("got %q, want %q; notes: %q", got, tc.want, o.notes)
			}
		})
	}
}

func TestAddConfigurations(t *testing.T) {
	network := fakeNetwork{}
	for host, name := range map[string]string{"a": "a", "b": "b", "c": "stranger"} {
		report := serverReport(name)
		report.Config = &api.RunningConfig{Files: []string{name + ".hcl"}}
		network[host] = fakeNode{report: report, survey: surveyBy(name, health.Healthy, "")}
	}
	cfg := api.Config{HTTPClient: &http.Client{Transport: network}}
	o, err := observeCluster(t.Context(), []string{"a:8500"}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	o.addConfigurations(t.Context(), cfg)
	var files []string
	for _, n := range o.nodes {
		if n.Config != nil {
			files = append(files, n.Name+"="+n.Config.Files[0])
		}
	}
	if got := strings.Join(files, " "); got != "a=a.hcl b=b.hcl" {
		t.Errorf("the configurations are %s", got)
	}
}

func TestExitByHealth(t *testing.T) {
	for status, want := range map[health.Status]command.ExitCode{
		health.Healthy: 0, health.Degraded: 3, health.Unavailable: 1, health.NotObserved: 1, "of a later release": 1,
	} {
		if got, _ := errors.AsType[command.ExitCode](exitByHealth(status)); got != want {
			t.Errorf("%s: exit code %d, want %d", status, got, want)
		}
	}
}
