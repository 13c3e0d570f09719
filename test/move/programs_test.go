// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// keepRunning starts a program that must not exit before the test ends.
func (f *fleet) keepRunning(m *machine, program, command string) *harness.Process {
	f.t.Helper()
	p := m.start(program, command)
	f.t.Cleanup(func() {
		if err := p.Exited(); err != nil {
			f.t.Errorf("%s on %s: %v", program, m.name, err)
		}
	})
	return p
}

// A pair is two instances of a program, of which one leads. Only the leader responds to the path with success.
type pair struct {
	f       *fleet
	name    string
	path    string
	members [2]*endpoint
}

func (p *pair) leads(ctx context.Context, member int) bool {
	_, err := p.members[member].call(ctx, http.MethodGet, p.path, "")
	return err == nil
}

// leader returns the member that leads. It fails the test if the first one leads both before and after the second.
func (p *pair) leader(ctx context.Context) (int, error) {
	first := p.leads(ctx, 0)
	second := p.leads(ctx, 1)
	if first && second && p.leads(ctx, 0) {
		p.f.t.Errorf("%s %s has two leaders", now(), p.name)
	}
	switch {
	case second:
		return 1, nil
	case first:
		return 0, nil
	}
	return 0, fmt.Errorf("%s has no leader", p.name)
}

func (p *pair) awaitLeader() (leader *endpoint) {
	p.f.t.Helper()
	eventually(p.f.t, func() error {
		i, err := p.leader(p.f.t.Context())
		leader = p.members[i]
		return err
	})
	return leader
}

// observe makes a missing leader a disruption.
func (p *pair) observe() {
	p.f.repeat(p.name, 500*time.Millisecond, func(ctx context.Context) error {
		_, err := p.leader(ctx)
		return err
	})
}

const vaultConfig = `
storage "consul" {
  %s
  token = %q
  path  = "vault/"
}
listener "tcp" {
  address     = "0.0.0.0:8200"
  tls_disable = true
}
api_addr      = "http://%[3]s:8200"
cluster_addr  = "https://%[3]s:8201"
disable_mlock = true
disable_cache = true
`

// A vault is two Vault servers that store their data in Consul, and a client that writes secrets.
type vault struct {
	pair
	// stored has the names of the acknowledged secrets.
	stored atomic.Pointer[[]string]
}

// startVault starts the active server on the first machine. It reaches its agent with HTTPS, and the standby with HTTP.
func (f *fleet) startVault(machines [2]*machine) *vault {
	f.t.Helper()
	v := &vault{pair: pair{f: f, name: "Vault", path: "/v1/sys/health"}}
	agents := [2]string{`address = "https://127.0.0.1:8501", tls_ca_file = "/etc/consul-tls/ca.crt"`, `address = "127.0.0.1:8500"`}
	for i, m := range machines {
		m.write("vault.hcl", fmt.Sprintf(vaultConfig, agents[i], appToken, m.Addr))
		f.keepRunning(m, "vault", "vault server -config vault.hcl")
		v.members[i] = m.endpoint("http://127.0.0.1:8200", nil)
	}
	secrets := decode[struct {
		Keys  []string `json:"keys"`
		Token string   `json:"root_token"`
	}](f.t, v.members[0].await(http.MethodPut, "/v1/sys/init", `{"secret_shares": 1, "secret_threshold": 1}`))
	for _, member := range v.members {
		member.with("X-Vault-Token", secrets.Token).await(http.MethodPut, "/v1/sys/unseal", fmt.Sprintf(`{"key": %q}`, secrets.Keys[0]))
		v.awaitLeader()
	}
	v.members[0].await(http.MethodPut, "/v1/sys/mounts/app", `{"type": "kv"}`)
	v.observe()

	var stored []string
	v.stored.Store(new([]string))
	n := 0
	f.repeat("Vault's client", 250*time.Millisecond, func(ctx context.Context) error {
		n++
		if _, err := v.members[0].call(ctx, http.MethodPut, "/v1/app/"+strconv.Itoa(n), `{"password": "secret"}`); err != nil {
			return err
		}
		stored = append(stored, strconv.Itoa(n))
		v.stored.Store(new(stored))
		return nil
	})
	return v
}

// verify waits until Vault stores secrets, and checks that it has all that it has acknowledged.
func (v *vault) verify() {
	t := v.f.t
	t.Helper()
	before := len(*v.stored.Load())
	eventually(t, func() error {
		if len(*v.stored.Load()) < before+2 {
			return errors.New("no secret is stored in Vault")
		}
		return nil
	})
	want := slices.Clone(*v.stored.Load())
	list := decode[struct{ Data struct{ Keys []string } }](t, v.awaitLeader().await("LIST", "/v1/app", ""))
	lost := slices.DeleteFunc(want, func(name string) bool { return slices.Contains(list.Data.Keys, name) })
	if len(lost) > 0 {
		t.Errorf("Vault has lost the secrets %v", lost)
	}
}

// term changes whenever a server becomes active.
func (v *vault) term() string {
	leader := decode[struct {
		Address string `json:"leader_address"`
		Since   string `json:"active_time"`
	}](v.f.t, v.awaitLeader().await(http.MethodGet, "/v1/sys/leader", ""))
	return leader.Address + " since " + leader.Since
}

// patroniConfig has Patroni's default timeouts, with a shorter loop.
const patroniConfig = `
scope: pg
name: %[1]s
consul: {host: "127.0.0.1:8500", token: %[2]q, register_service: true}
restapi: {listen: "0.0.0.0:8008", connect_address: "%[3]s:8008"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 30, loop_wait: 5, retry_timeout: 10}
  initdb: [no-sync]
  pg_hba: [host all all all trust, host replication all all trust]
postgresql:
  listen: "0.0.0.0:5432"
  connect_address: "%[3]s:5432"
  data_dir: /var/lib/patroni/data
  bin_dir: %[4]s
  basebackup: [no-sync, checkpoint: fast]
  parameters: {unix_socket_directories: /var/lib/patroni, fsync: "off"}
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: test}}
`

// A patroni is a primary and a replica of PostgreSQL.
type patroni struct{ pair }

func (f *fleet) startPatroni(machines [2]*machine) *patroni {
	f.t.Helper()
	controls, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_ctl") // the pattern is valid
	if len(controls) == 0 {
		f.t.Fatal("Debian's package postgresql is not installed")
	}
	p := &patroni{pair{f: f, name: "Patroni", path: "/primary"}}
	for i, m := range machines {
		m.write("/var/lib/patroni/patroni.yml", fmt.Sprintf(patroniConfig, m.name, appToken, m.Addr, filepath.Dir(controls[0])))
		nobody := m.unprivileged("/var/lib/patroni")
		f.t.Cleanup(func() { _, _ = m.try(nobody + controls[0] + " stop -D data -m immediate") }) // it may not be running
		f.keepRunning(m, "patroni", nobody+"patroni patroni.yml")
		p.members[i] = m.endpoint("http://127.0.0.1:8008", nil)
		p.members[i].await(http.MethodGet, [2]string{"/primary", "/replica"}[i], "")
	}
	p.observe()
	return p
}

// term changes whenever a primary is promoted or restarted.
func (p *patroni) term() string {
	primary := decode[struct {
		Timeline int    `json:"timeline"`
		Started  string `json:"postmaster_start_time"`
	}](p.f.t, p.awaitLeader().await(http.MethodGet, "/primary", ""))
	return fmt.Sprintf("timeline %d, started at %s", primary.Timeline, primary.Started)
}

// nomadConfig makes Nomad check for no updates, and probe neither cloud metadata nor container runtimes.
const nomadConfig = `
data_dir             = "/var/lib/nomad/data"
bind_addr            = "0.0.0.0"
log_level            = "info"
disable_update_check = true
advertise {
  http = %[1]q
  rpc  = %[1]q
  serf = %[1]q
}
client {
  network_interface = "tun0"
  cpu_total_compute = 1000
  state_dir         = "/var/lib/nomad/state"
  alloc_dir         = "/var/lib/nomad/alloc"
  alloc_mounts_dir  = "/var/lib/nomad/mounts"
  options = {
    "fingerprint.allowlist" = "arch,consul,cpu,host,memory,network,nomad,signal,storage"
    "fingerprint.denylist"  = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist"      = "raw_exec"
  }
}
consul {
  token = %[2]q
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

// nomadRules cannot read keys, so a template needs its workload identity.
const nomadRules = `
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }`

// nomadJob checks the port of the machine's service web. Its task appends a line to a file at each start.
const nomadJob = `
job %[1]q {
  group "main" {
    service {
      name    = %[1]q
      address = %[2]q
      port    = 8080
      check {
        type     = "tcp"
        interval = "5s"
        timeout  = "5s"
      }
    }
    task %[1]q {
      driver = "raw_exec"
      consul {}
      config {
        command = "/bin/sh"
        args    = ["-c", "date >>/var/lib/nomad/%[1]s.starts; exec sleep infinity"]
      }
      template {
        destination = "local/greeting"
        change_mode = "noop"
        data        = "{{ key \"%[3]s\" }}"
      }
    }
  }
}
`

// A nomad is a development agent whose jobs log in to Consul with their workload identities.
type nomad struct {
	*machine
	jobs []string
}

func (f *fleet) startNomad(m *machine) *nomad {
	f.t.Helper()
	f.createToken("nomad", nomadToken, nomadRules)
	m.write("/var/lib/nomad/nomad.hcl", fmt.Sprintf(nomadConfig, m.Addr, nomadToken))
	f.keepRunning(m, "nomad", m.unprivileged("/var/lib/nomad")+"nomad agent -dev -config nomad.hcl") // root would leave cgroups behind
	m.endpoint("http://127.0.0.1:4646", nil).await(http.MethodGet, "/.well-known/jwks.json", "")
	m.run(fmt.Sprintf("CONSUL_HTTP_TOKEN=%s nomad setup consul -y -jwks-url http://%s:4646/.well-known/jwks.json", rootToken, m.Addr))
	return &nomad{machine: m}
}

// deploy starts a job, which registers a service of the same name.
func (n *nomad) deploy(job string) {
	n.t.Helper()
	n.write(job+".hcl", fmt.Sprintf(nomadJob, job, n.Addr, greetingKey))
	n.run("nomad job run -detach " + job + ".hcl")
	n.jobs = append(n.jobs, job)
}

// verify waits until the template of every job has a value, and checks that no task was restarted.
func (n *nomad) verify(value string) {
	n.t.Helper()
	for _, job := range n.jobs {
		eventually(n.t, func() error {
			rendered, err := n.try("cat /var/lib/nomad/alloc/*/" + job + "/local/greeting /var/lib/nomad/" + job + ".starts")
			if err == nil && !strings.HasPrefix(rendered, value) {
				return fmt.Errorf("the template of %s is rendered as %q, want %q", job, rendered, value)
			}
			return err
		})
		if starts := n.read("/var/lib/nomad/" + job + ".starts"); strings.Count(starts, "\n") != 1 {
			n.t.Errorf("the task of %s was started at\n%s", job, starts)
		}
	}
}
