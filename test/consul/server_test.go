// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// rootToken is the initial management token of aclConfig.
	rootToken = "7b0e5c1a-52d4-4c0b-9f3e-6a1d2c8e4f70"
	// aclConfig enables default-deny ACLs, in the form that both programs read.
	aclConfig = `acl {
  enabled = true
  default_policy = "deny"
  tokens { master = "` + rootToken + `" }
}
`
	// agentACLConfig is aclConfig with an agent token, which Consul needs to register its node.
	agentACLConfig = `acl {
  enabled = true
  default_policy = "deny"
  tokens { agent = "` + rootToken + `", master = "` + rootToken + `" }
}
`
	// patience bounds every wait. The machine may be heavily loaded.
	patience = 2 * time.Minute
)

// A server is a cluster of one process, named n1.
type server struct {
	*process
	http, dns string // host:port
	configDir string // is empty at the start
}

// startConsul starts Consul with additional HCL configuration, and waits until it is in its own catalog.
func startConsul(t *testing.T, config string) *server {
	t.Helper()
	p := freeport.GetN(t, 2)
	ports := fmt.Sprintf("serf_lan = %d\nserf_wan = %d", p[0], p[1])
	return startServer(t, "consul", ports, "disable_update_check = true\n"+config)
}

// startHoldfast is like startConsul, for Holdfast.
func startHoldfast(t *testing.T, config string) *server {
	t.Helper()
	return startServer(t, "holdfast", fmt.Sprintf("serf_lan = %d", freeport.GetOne(t)), config)
}

// startServer starts a program. If options precede the command, Holdfast also runs the command agent.
func startServer(t *testing.T, name, ports, config string, options ...string) *server {
	t.Helper()
	path, p := program(t, name), freeport.GetN(t, 3)
	if name == "consul" && !isOldConsul(t) {
		ports += "\ngrpc_tls = -1" // two servers would compete for its default
	}
	file := writeFile(t, "server.hcl", fmt.Sprintf(`
server = true
bootstrap_expect = 1
node_name = "n1"
bind_addr = "127.0.0.1"
data_dir = %q
performance { raft_multiplier = 1 }
ports {
http = %d
dns = %d
server = %d
%s
}
%s`, t.TempDir(), p[0], p[1], p[2], ports, config))
	s := &server{http: fmt.Sprintf("127.0.0.1:%d", p[0]), dns: fmt.Sprintf("127.0.0.1:%d", p[1]), configDir: t.TempDir()}
	if name == "consul" || len(options) > 0 {
		s.process = background(t, command(path, append(options, "agent", "-config-file", file, "-config-dir", s.configDir)...))
	} else {
		s.process = startEngine(t, file, "-config-dir", s.configDir)
	}
	token := ""
	if strings.Contains(config, rootToken) {
		token = rootToken
	}
	wait.Within(t, patience, name+" is ready", func() bool {
		select {
		case <-s.Done():
			t.Fatalf("%s exited", name)
		default:
		}
		r, err := s.try(http.MethodGet, "/v1/health/service/consul?passing", token, "")
		return err == nil && r.status == http.StatusOK && strings.Contains(r.body, `"n1"`)
	})
	return s
}

type response struct {
	status int
	header http.Header
	body   string
}

// try sends one request.
func (s *server) try(method, path, token, body string) (response, error) {
	req, err := http.NewRequest(method, "http://"+s.http+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	if token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, string(text)}, err
}

// must sends a request that has to succeed, and returns the body of the response.
func (s *server) must(t *testing.T, method, path, token, body string) string {
	t.Helper()
	r, err := s.try(method, path, token, body)
	if err != nil || r.status != http.StatusOK {
		t.Fatalf("%s %s: %d %s %v", method, path, r.status, r.body, err)
	}
	return r.body
}
