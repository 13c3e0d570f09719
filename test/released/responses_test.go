// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// request is an HTTP request to send. Upper-case placeholders in its body are replaced first.
type request struct{ method, path, body string }

// engineRequests covers the routes of a single engine without ACLs, with their query options.
var engineRequests = []request{
	{"GET", "/", ""},
	{"GET", "/ui/", ""},
	{"GET", "/v1/kv/log/00", ""},
	{"GET", "/v1/kv/log/00?raw", ""},
	{"GET", "/v1/kv/log/00?stale", ""},
	{"GET", "/v1/kv/log/00?consistent", ""},
	{"GET", "/v1/kv/log/?recurse", ""},
	{"GET", "/v1/kv/log/?keys", ""},
	{"GET", "/v1/kv/?keys&separator=/", ""},
	{"GET", "/v1/kv/missing", ""},
	{"OPTIONS", "/v1/kv/log/00", ""},
	{"PUT", "/v1/kv/new?flags=7", "text"},
	{"PUT", "/v1/kv/new?cas=0", "text"},
	{"DELETE", "/v1/kv/new?cas=1", ""},
	{"DELETE", "/v1/kv/new", ""},
	{"DELETE", "/v1/kv/new?recurse", ""},
	{"GET", "/v1/status/leader", ""},
	{"GET", "/v1/status/peers", ""},
	{"GET", "/v1/operator/raft/configuration", ""},
	{"PUT", "/v1/operator/settings", `{"settings": {"storage.max_sync_duration": "30s"}}`},
	{"GET", "/v1/operator/settings", ""},
	{"GET", "/v1/agent/metrics", ""},
	{"GET", "/v1/agent/metrics?format=prometheus", ""},
	{"GET", "/_status/stores", ""},
}

// TestEngineResponses sends engineRequests to an engine, and expects the status, headers and JSON fields that the previous
// release returned.
func TestEngineResponses(t *testing.T) {
	t.Parallel()
	p := newProgram(t)
	p.engine(t, previous.path(t, "store-wal.tar.gz"), "wal")
	sameResponses(t, "engine.txt", "What an engine answers: status, headers, and fields of JSON.", http.DefaultClient, "http://"+p.addr, engineRequests)
	p.sameExits(t, "exits-engine.txt", "Exit codes of holdfast with these arguments, where an engine runs.", engineCalls)
}

// engineCalls are command lines to run against an engine that has the keys written by writeStore.
var engineCalls = []string{
	"kv get log/00", "kv get missing", "kv put new text", "kv put -cas -modify-index=1 log/00 text", "kv delete missing",
	"settings get storage.max_sync_duration", "settings get missing", "settings set storage.max_sync_duration soon",
	"operator raft list-peers", "operator raft list-peers -partition=missing",
	"node status", "node status -check a", "node status -check b", "status -agent-socket=missing.sock",
}

// agentSpec is the node spec of a single-server cluster.
const agentSpec = `{
  "version": 1,
  "cluster": {"name": "test", "id": "5f1d3c52-0000-4000-8000-000000000001"},
  "node": "a",
  "bind_address": "127.0.0.1",
  "ports": {"server": SERVER_PORT, "http": HTTP_PORT},
  "servers": [{"name": "a", "address": "127.0.0.1:SERVER_PORT", "voter": true}],
  "stores": [{"path": "DIRECTORY/data"}],
  "raft_logstore": {"backend": "wal", "wal": {"segment_size_mb": 1}}
}`

// agentRequests covers the agent's routes. The certificate routes return errors, because TLS is disabled.
var agentRequests = []request{
	{"GET", "/v1/status", ""},
	{"PUT", "/v1/spec", `{"version": 1}`},
	{"PUT", "/v1/spec?dry_run=1", agentSpec},
	{"PUT", "/v1/spec", agentSpec},
	{"GET", "/v1/pending", ""},
	{"GET", "/v1/devices", ""},
	{"POST", "/v1/engine/stop", ""},
	{"POST", "/v1/engine/start", ""},
	{"POST", "/v1/engine/restart", ""},
	{"GET", "/v1/status", ""},
	{"GET", "/v1/pki", ""},
	{"POST", "/v1/pki/ca", "{}"},
	{"POST", "/v1/pki/export", `{"recipients": []}`},
	{"POST", "/v1/pki/import", "{}"},
	{"POST", "/v1/pki/issue", ""},
	{"POST", "/v1/pki/forget", ""},
	{"POST", "/v1/engine/stop", ""},
	{"GET", "/v1/engine/token", ""},
	{"POST", "/v1/apply", `{"id": "1", "by": "test", "host": "example", "pid": 1}`},
	{"POST", "/v1/engine/convert", ""},
}

// TestAgentResponses compares an agent's responses with those of the previous release, from its first spec until its
// engine is stopped.
func TestAgentResponses(t *testing.T) {
	t.Parallel()
	p := newProgram(t)
	dir := filepath.Join(p.dir, "node")
	socket := filepath.Join(dir, "agent.sock")
	cmd := exec.Command(p.path, "agent", "-dir="+dir)
	cmd.Env = []string{"HOME=" + p.dir, "PATH=" + os.Getenv("PATH")}
	running := startChild(t, cmd)
	agent := agentapi.NewClient(socket)
	t.Cleanup(func() {
		if _, err := agent.Stop(context.Background()); err != nil { // the engine would outlive its agent
			t.Error(err)
			defer terminateRecorded(t, dir, "engine")
		}
		if err := running.end(syscall.SIGTERM); err != nil {
			t.Errorf("the agent: %v", err)
		}
	})
	cluster.Eventually(t, "the agent to respond", func() error {
		_, err := agent.Status(t.Context())
		return err
	})
	ports := freeport.GetN(t, 2)
	replace := strings.NewReplacer("SERVER_PORT", fmt.Sprint(ports[0]), "HTTP_PORT", fmt.Sprint(ports[1]), "DIRECTORY", p.dir)
	requests := slices.Clone(agentRequests)
	for i := range requests {
		requests[i].body = replace.Replace(requests[i].body)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	defer client.CloseIdleConnections()
	sameResponses(t, "agent.txt", "What an agent answers: status, headers, and fields of JSON.", client, "http://agent", requests)
}

// sameResponses sends the requests in order, and checks that every status, header and field recorded in file is still
// present. It logs the JSON responses to a request that fails the check, because they often state the cause.
func sameResponses(t *testing.T, file, comment string, client *http.Client, base string, requests []request) {
	t.Helper()
	now := map[string]bool{}
	bodies := map[string][]string{}
	for _, r := range requests {
		route := r.method + " " + r.path
		lines, body := answer(t, client, base, r)
		if json.Valid(body) {
			bodies[route] = append(bodies[route], string(body))
		}
		for _, line := range lines {
			if !isNondeterministic(r, line) {
				now[route+": "+line] = true
			}
		}
	}
	for _, line := range previous.recorded(t, file, comment, func() []string { return slices.Sorted(maps.Keys(now)) }) {
		if now[line] {
			continue
		}
		t.Errorf("missing from the responses, but returned by the release: %s", line)
		route, _, _ := strings.Cut(line, ": ")
		for _, body := range bodies[route] {
			t.Logf("%s returned: %s", route, body)
		}
		delete(bodies, route) // log each response only once
	}
}

// afterElection matches the fields of a status that may appear only some time after the first election.
var afterElection = regexp.MustCompile(`^field \S*\.(kv_history\.|history[[ ])`)

// isNondeterministic reports whether line describes a field whose presence depends on the machine or on timing.
func isNondeterministic(r request, line string) bool {
	if afterElection.MatchString(line) {
		return true
	}
	return strings.Contains(line, " .engine.last_exit ") || strings.Contains(line, " .CPU") || r.path == "/v1/devices" && strings.Contains(line, "[]")
}

// answer sends a request. It returns the response's body, and one line each for its status, headers and JSON fields.
func answer(t *testing.T, client *http.Client, base string, r request) (lines []string, body []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), r.method, base+r.path, strings.NewReader(r.body))
	if err != nil {
		t.Fatal(err)
	}
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", r.method, r.path, err)
	}
	lines = append(lines, fmt.Sprint("status ", res.StatusCode))
	for name := range res.Header {
		if name != "Date" && name != "Content-Length" {
			lines = append(lines, "header "+name)
		}
	}
	var v any
	if strings.HasPrefix(res.Header.Get("Content-Type"), "application/json") {
		if err := json.Unmarshal(body, &v); err != nil {
			t.Errorf("%s %s: %v", r.method, r.path, err)
		}
	}
	return append(lines, fields("", v)...), body
}

// fields returns the path and type of every field in a JSON value. All elements of a list share one path.
func fields(at string, v any) (lines []string) {
	switch v := v.(type) {
	case map[string]any:
		for key, inner := range v {
			lines = append(lines, fields(at+"."+key, inner)...)
		}
	case []any:
		lines = append(lines, "field "+at+" list")
		for _, e := range v {
			lines = append(lines, fields(at+"[]", e)...)
		}
	case string:
		lines = append(lines, "field "+at+" string")
	case float64:
		lines = append(lines, "field "+at+" number")
	case bool:
		lines = append(lines, "field "+at+" bool")
	}
	return lines
}
