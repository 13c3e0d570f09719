// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// nomadToken is the token of the Nomad agent. It cannot read keys, so a template needs its workload identity.
const nomadToken = "3d1f7a60-9b2c-4e85-a4d7-5c0e8b6f2a19"

// nomadConfig keeps Nomad on loopback: it checks for no updates, and probes neither cloud metadata nor container runtimes.
const nomadConfig = `
data_dir             = "%[1]s/data"
bind_addr            = "127.0.0.1"
log_level            = "debug"
disable_update_check = true
ports {
  http = %[2]d
  rpc  = %[3]d
  serf = %[4]d
}
client {
  network_interface = "lo"
  cpu_total_compute = 1000
  state_dir         = "%[1]s/state"
  alloc_dir         = "%[1]s/alloc"
  alloc_mounts_dir  = "%[1]s/mounts"
  options = {
    "fingerprint.allowlist" = "arch,consul,cpu,host,memory,network,nomad,signal,storage"
    "fingerprint.denylist"  = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist"      = "raw_exec"
  }
}
consul {
  address = %[5]q
  token   = %[6]q
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}
`

const nomadJob = `
job "shop" {
  group "shop" {
    network {
      port "grpc" { static = %d }
    }
    service {
      name = "orders"
      port = "grpc"
      check {
        type     = "grpc"
        interval = "1s"
        timeout  = "5s"
      }
    }
    task "orders" {
      driver = "raw_exec"
      consul {}
      config {
        command = "/bin/sleep"
        args    = ["600"]
      }
      template {
        destination = "local/greeting"
        change_mode = "noop"
        data        = "{{ key \"shop/greeting\" }} {{ range service \"orders\" }}{{ .Port }}{{ end }}"
      }
    }
  }
}
`

// startNomad starts a development agent, and returns its API and its directory.
func startNomad(t *testing.T, path string, s *server) (*server, string) {
	t.Helper()
	dir, ports := t.TempDir(), freeport.GetN(t, 3)
	config := filepath.Join(dir, "nomad.hcl")
	if err := os.WriteFile(config, fmt.Appendf(nil, nomadConfig, dir, ports[0], ports[1], ports[2], s.http, nomadToken), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := command(path, "agent", "-dev", "-config", config)
	if os.Geteuid() == 0 { // as root, Nomad would leave cgroups and mounts behind
		const nobody = 65534
		cmd.Dir, cmd.SysProcAttr.Credential = dir, &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o711), os.Chown(dir, nobody, nobody)); err != nil {
			t.Fatal(err)
		}
	}
	cmd.Env = append(cmd.Env, "TMPDIR="+dir, "HOME="+dir)
	nomad := &server{process: background(t, cmd), http: fmt.Sprintf("127.0.0.1:%d", ports[0])}
	t.Cleanup(func() { nomad.stop(syscall.SIGINT) }) // which also stops its tasks
	nomad.await(t, "/v1/nodes", "", `"Status":"ready"`)
	return nomad, dir
}

// await waits until the response to a GET matches a pattern.
func (s *server) await(t *testing.T, path, token, pattern string) {
	t.Helper()
	var last string
	wait.Within(t, patience, path+" matches "+pattern, func() bool {
		r, err := s.try(http.MethodGet, path, token, "")
		last = fmt.Sprint(r.body, err)
		return r.status == http.StatusOK && regexp.MustCompile(pattern).MatchString(r.body)
	}, &last)
}

// TestNomad runs a job with a service, a gRPC check and a template, under default-deny ACLs with workload identity.
func TestNomad(t *testing.T) {
	t.Parallel()
	path, s := program(t, "nomad"), startHoldfast(t, aclConfig)
	policy, _ := json.Marshal(api.ACLPolicy{Name: "nomad", Rules: `
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }`})
	s.must(t, http.MethodPut, "/v1/acl/policy", rootToken, string(policy))
	s.must(t, http.MethodPut, "/v1/acl/token", rootToken, `{"SecretID": "`+nomadToken+`", "Policies": [{"Name": "nomad"}]}`)
	s.must(t, http.MethodPut, "/v1/kv/shop/greeting", rootToken, "hello")

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port, rpc, status := listener.Addr().(*net.TCPAddr).Port, grpc.NewServer(), health.NewServer()
	healthpb.RegisterHealthServer(rpc, status)
	go func() { _ = rpc.Serve(listener) }() // until Stop
	defer rpc.Stop()

	nomad, dir := startNomad(t, path, s)
	run := func(args ...string) {
		t.Helper()
		cmd := command(path, args...)
		cmd.Env = append(cmd.Env, "NOMAD_ADDR=http://"+nomad.http, "CONSUL_HTTP_ADDR="+s.http, "CONSUL_HTTP_TOKEN="+rootToken)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("nomad %s: %v\n%s", args, err, out)
		}
	}
	rendered := func(want string) {
		t.Helper()
		var last string
		wait.Within(t, patience, "the template is rendered as "+want, func() bool {
			files, _ := filepath.Glob(filepath.Join(dir, "alloc/*/orders/local/greeting"))
			for _, name := range files {
				text, _ := os.ReadFile(name)
				last = string(text)
			}
			return last == want
		}, &last)
	}
	run("setup", "consul", "-y", "-jwks-url", "http://"+nomad.http+"/.well-known/jwks.json")
	run("job", "run", "-detach", writeFile(t, "shop.nomad.hcl", fmt.Sprintf(nomadJob, port)))

	const logins = "/v1/acl/tokens?authmethod=nomad-workloads"
	s.await(t, "/v1/health/checks/orders", rootToken, `"Status":"passing".*"Type":"grpc"`)
	s.await(t, logins, rootToken, `"ServiceName":"orders"`)
	s.await(t, logins, rootToken, `"Name":"nomad-default-tasks"`)
	rendered(fmt.Sprint("hello ", port))
	nomad.await(t, "/v1/job/shop/allocations", "", `"ClientStatus":"running"`)

	s.must(t, http.MethodPut, "/v1/kv/shop/greeting", rootToken, "closed")
	status.Shutdown()
	s.await(t, "/v1/health/checks/orders", rootToken, `"Status":"critical"`)
	rendered("closed ")

	run("job", "stop", "-detach", "shop")
	s.await(t, "/v1/catalog/service/orders", rootToken, `^\[\]$`)
	s.await(t, logins, rootToken, `^\[\]$`)

	log := nomad.Output()
	skipped := regexp.MustCompile(`skipped_fingerprinters=.*`).FindString(log)
	for _, name := range []string{"env_aws", "env_gce", "env_azure", "env_digitalocean"} {
		if !strings.Contains(skipped, name) || strings.Contains(log, "fingerprint_mgr."+name) {
			t.Errorf("the fingerprinter %s was not skipped: %s", name, skipped)
		}
	}
	for _, line := range regexp.MustCompile(`\[(WARN|ERROR)\].*(fingerprint_mgr\.consul|TLSSkipVerify).*`).FindAllString(log, -1) {
		t.Errorf("Nomad logged %s", line)
	}
}
