// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package consulagent

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

var update = flag.Bool("update", false, "replace testdata with what Consul writes")

const (
	rootToken     = "a0000000-0000-4000-8000-000000000004"
	recoveryToken = "a0000000-0000-4000-8000-000000000005"
	dnsToken      = "a0000000-0000-4000-8000-000000000006"
)

// A consul is a real agent, which is also the only server of a cluster that denies by default.
type consul struct {
	client
	t       *testing.T
	dataDir string
	target  string // of the checks
}

func freePorts(t *testing.T, n int) (ports []any) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

func consulCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("consul", args...)
	cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func startConsul(t *testing.T, target string) *consul {
	t.Helper()
	if out, _ := consulCommand("version").Output(); !bytes.HasPrefix(out, []byte("Consul v1.21.")) {
		t.Skip("Consul 1.21 is not on PATH")
	}
	ports := freePorts(t, 3)
	c := &consul{t: t, dataDir: t.TempDir(), target: target}
	c.base = &url.URL{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", ports[0])}
	config := filepath.Join(t.TempDir(), "consul.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{
		"ports": {"http": %d, "server": %d, "serf_lan": %d, "serf_wan": -1, "dns": -1, "grpc_tls": -1},
		"data_dir": %q, "node_name": %q, "service": %s,
		"server": true, "bootstrap": true, "bind_addr": "127.0.0.1", "disable_update_check": true, "enable_script_checks": true,
		"performance": {"raft_multiplier": 1},
		"acl": {"enabled": true, "default_policy": "deny", "enable_token_persistence": true, "tokens": {"initial_management": %q, "agent_recovery": %q}}
	}`, append(ports, c.dataDir, nodeName, sampleConfigured, rootToken, recoveryToken)...), 0o600))
	var output bytes.Buffer
	cmd := consulCommand("agent", "-config-file", config)
	cmd.Stdout, cmd.Stderr = &output, &output
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the output of Consul ends with:\n%s", output.Bytes()[max(0, output.Len()-2000):])
		}
	})
	must(t, wait.Retry(100*time.Millisecond, time.Minute, func() error {
		_, err := c.do(t.Context(), request{method: http.MethodGet, path: "/v1/acl/tokens"}, rootToken)
		return err
	}))
	c.put("acl/token", `{"SecretID": "`+agentToken+`", "NodeIdentities": [{"NodeName": "`+nodeName+`", "Datacenter": "dc1"}]}`, rootToken)
	c.put("acl/policy", `{"Name": "services", "Rules": "service_prefix \"\" { policy = \"write\" }"}`, rootToken)
	for _, secret := range []string{serviceToken, checkToken} {
		c.put("acl/token", `{"SecretID": "`+secret+`", "Policies": [{"Name": "services"}]}`, rootToken)
	}
	return c
}

func (c *consul) put(route, body, token string) {
	c.t.Helper()
	target, err := url.Parse("/v1/" + route)
	must(c.t, err)
	r := request{method: http.MethodPut, path: target.Path, query: target.Query()}
	if body != "" {
		r.body = json.RawMessage(c.aim(body))
	}
	if _, err := c.do(c.t.Context(), r, token); err != nil {
		c.t.Fatalf("%s: %v", route, err)
	}
}

func (c *consul) aim(body string) string { return strings.ReplaceAll(body, sampleTarget, c.target) }

func (c *consul) registerSample() {
	c.t.Helper()
	c.put("agent/token/agent", `{"Token": "`+agentToken+`"}`, rootToken)
	c.put("agent/service/register", sampleService, serviceToken)
	c.put("agent/service/register", sampleResting, serviceToken)
	c.put("agent/check/register", sampleCheck, checkToken)
	c.put("agent/check/register", sampleOfNode, agentToken)
	c.put("agent/check/pass/ttl?note=fine", "", serviceToken)
	c.put("agent/check/pass/service:configured", "", serviceToken)
	c.put("agent/check/warn/disk?note=filling", "", agentToken)
	c.put("agent/service/maintenance/resting?enable=true&reason=resting", "", serviceToken)
	c.put("agent/maintenance?enable=true", "", agentToken)
}

// saveTestdata changes only the port of the checks' target.
func (c *consul) saveTestdata() {
	must(c.t, os.RemoveAll("testdata/agent"))
	save := func(name string, content []byte) {
		name = filepath.Join("testdata/agent", name)
		must(c.t, os.MkdirAll(filepath.Dir(name), 0o755))
		must(c.t, os.WriteFile(name, bytes.ReplaceAll(content, []byte(c.target), []byte(sampleTarget)), 0o644))
	}
	files := os.DirFS(c.dataDir)
	for _, pattern := range []string{"services/*", "checks/??????*", "checks/state/*", tokensFile} {
		names, err := fs.Glob(files, pattern)
		must(c.t, err)
		for _, name := range names {
			if content, err := fs.ReadFile(files, name); err == nil { // services/configs is a directory
				save(name, content)
			}
		}
	}
	for _, route := range []string{"services", "checks"} {
		body, err := c.do(c.t.Context(), request{method: http.MethodGet, path: "/v1/agent/" + route}, rootToken)
		must(c.t, err)
		save(route+".response", body)
	}
}

// observing calls observe after each write.
func observing(observe func(*http.Request)) http.RoundTripper {
	return transportFunc(func(r *http.Request) (*http.Response, error) {
		resp, err := http.DefaultTransport.RoundTrip(r)
		if r.Method == http.MethodPut {
			observe(r)
		}
		return resp, err
	})
}

// node returns a node in front of the agent.
func (c *consul) node(observe func(*http.Request)) *node {
	n := newNode(c.t, Config{DataDir: c.dataDir, Agent: c.base, Transport: observing(observe)}, nil)
	n.tokens.ReloadTokens(&acl.Config{RecoveryToken: recoveryToken})
	return n
}

// awaitState waits for the agent's alias check, which it updates in the background.
func (c *consul) awaitState(n *node, want string) {
	c.t.Helper()
	wait.Until(50*time.Millisecond, 20*time.Second, func() bool {
		_, err := n.Adopt(c.t.Context())
		return err == nil && n.state() == want
	})
	n.wantProblem("")
	n.wantState(want)
}

// withoutOutputs omits what Consul produces itself.
func withoutOutputs(all localstate.Entries) localstate.Entries {
	for id, c := range all.Checks {
		if c.Definition.TTL == 0 {
			c.Output = ""
		}
		all.Checks[id] = c
	}
	return all
}

// TestRoundTrip adopts every kind of check from a real agent, and returns it to another. It needs Consul 1.21 on PATH.
func TestRoundTrip(t *testing.T) {
	target := httptest.NewServer(http.NotFoundHandler())
	defer target.Close()
	first := startConsul(t, target.Listener.Addr().String())
	var writes []string
	record := func(r *http.Request) { writes = append(writes, strings.TrimPrefix(r.URL.Path, "/v1/agent/")) }
	n := first.node(record)
	n.wantProblem("hides services or checks") // it has no token yet
	first.registerSample()
	first.awaitState(n, sampleState)
	if *update {
		first.saveTestdata()
	}

	wantOnlyRenewals := func(n *node, ids ...string) {
		t.Helper()
		writes = nil
		must(t, n.Return(t.Context()))
		for i, id := range ids {
			ids[i] = "check/update/" + id
		}
		ids = append(ids, "maintenance")
		if !slices.Equal(writes, ids) {
			t.Errorf("with equal entries, Return sent %q, want %q", writes, ids)
		}
	}
	wantOnlyRenewals(n, "disk", "service:configured", "own", "ttl")

	// An agent that has none of it gets all of it, and no service appears before its maintenance.
	second := startConsul(t, first.target)
	cfg := n.cfg
	cfg.DataDir, cfg.Agent = second.dataDir, second.base
	cfg.Transport = observing(func(r *http.Request) {
		listed, err := second.list(t.Context(), rootToken)
		must(t, err)
		_, exists := listed.services["resting"]
		if exists && listed.checks[guardPrefix+"resting"].Status+listed.checks["_service_maintenance:resting"].Status == "" {
			t.Errorf("after %s, the service is not in maintenance", r.URL.Path)
		}
		if exists && listed.checks["_node_maintenance"].Status == "" {
			t.Errorf("after %s, the node is not in maintenance", r.URL.Path)
		}
	})
	must(t, New(cfg).Return(t.Context()))
	witness := second.node(record)
	second.awaitState(witness, sampleState)
	if diff := cmp.Diff(withoutOutputs(n.entries()), withoutOutputs(witness.entries())); diff != "" {
		t.Errorf("the entries differ after the round trip (-sent +adopted):\n%s", diff)
	}

	// The node changes entries while it owns them.
	n = witness
	ctx := t.Context()
	n.services.SetPassive(false)
	must(t, n.services.RemoveService(ctx, "resting", nil))
	must(t, n.services.RemoveCheck(ctx, "grpc", nil))
	must(t, n.services.Maintain(ctx, "", false, "", nil))
	must(t, n.services.Maintain(ctx, "configured", true, "new", nil))
	must(t, n.services.Update(ctx, "ttl", api.HealthCritical, "failed", nil))
	must(t, n.tokens.SetToken(acl.TokenDNS, dnsToken))
	n.register(`{"ID": "web/1", "Name": "web", "Port": 90}`, checkToken)
	n.register(`{"Name": "new", "Check": {"Status": "passing"}}`, serviceToken)
	n.register(`{"Name": "denied"}`, agentToken)
	n.services.SetPassive(true)
	changed := n.entries()
	udp := changed.Checks["udp"]
	udp.Status = api.HealthPassing
	changed.Checks["udp"] = udp
	must(t, n.services.Mirror(ctx, changed))
	second.put("agent/service/deregister/configured", "", rootToken) // as the agent does with one that gets no heartbeats

	must(t, n.Return(ctx))
	n.wantProblem(`refused to take back the state of the service "denied" (403`)
	n.wantState("configured denied new web/1 _service_maintenance:configured=critical disk=warning h2=passing h2c=passing http=passing own=passing " +
		"script=passing service:configured=passing service:new=passing tcp=warning ttl=critical udp=passing")
	if web := n.entries().Services["web/1"]; web.Definition.Port != 90 || web.Token != checkToken {
		t.Errorf("the changed service has the port %d, or its former token", web.Definition.Port)
	}
	if n.tokens.Token(acl.TokenDNS) != dnsToken {
		t.Error("the agent did not get the DNS token")
	}
	second.put("agent/service/register", `{"Name": "denied"}`, serviceToken)
	n.wantProblem("")
	wantOnlyRenewals(n, "disk", "service:configured", "service:new", "own")
}
