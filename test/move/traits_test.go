// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// recoveryToken lets the commands of a unit control an agent.
const recoveryToken = "9a4c6e21-0d7b-4f38-b5a2-3e8f1c7d5b60"

const pidFile = "/run/consul.pid"

// unitConfig names a port and a file, which the node finds in its copy of the configuration and must leave alone.
const unitConfig = `
pid_file = %q
ports { serf_lan = 8301 }
acl { tokens { agent_recovery = %q } }
`

// forwardDNS is the rule of Consul's guide to DNS forwarding.
const forwardDNS = `nft 'add table ip nat
add chain ip nat OUTPUT { type nat hook output priority -100; }
add rule ip nat OUTPUT ip daddr 127.0.0.1 udp dport 53 redirect to :8600
add rule ip nat OUTPUT ip daddr 127.0.0.1 tcp dport 53 redirect to :8600'`

var ownCertificate = regexp.MustCompile(`(?m)^ *(cert|key)_file .*\n`)

// addTraits gives the configured clients what ordinary fleets have. Every second one resolves through a forwarded port 53, and
// the third gets its certificate with auto_encrypt.
func (f *fleet) addTraits() {
	f.t.Helper()
	for i, m := range f.clients {
		m.write("/etc/consul.d/unit.hcl", fmt.Sprintf(unitConfig, pidFile, recoveryToken))
		if i%2 == 1 {
			m.run(forwardDNS)
			m.forwardsDNS = true
		}
		if i == 2 {
			const file = "/etc/consul.d/consul.hcl"
			m.write(file, ownCertificate.ReplaceAllString(m.read(file), "")+"auto_encrypt { tls = true }\n")
		}
	}
}

// resolver returns where the machine's applications send DNS queries.
func (m *machine) resolver() string {
	if m.forwardsDNS {
		return "127.0.0.1:53"
	}
	return "127.0.0.1:8600"
}

// stopAgent stops a unit that has ExecStop=consul leave. That must end the agent, and not the node.
func (m *machine) stopAgent() {
	m.t.Helper()
	m.run("consul leave -token " + recoveryToken)
	select {
	case <-m.consul.Done():
	case <-m.holdfast.Done():
		m.t.Fatalf("consul leave has stopped the node of %s", m.name)
	case <-time.After(patience):
		m.t.Fatalf("consul leave has not stopped the agent of %s", m.name)
	}
}

// operateAgent uses the unit of a machine's agent while Holdfast serves.
func (m *machine) operateAgent() {
	m.t.Helper()
	if _, err := m.try("consul reload -token " + recoveryToken); err == nil || !strings.Contains(err.Error(), "Holdfast serves this machine") {
		m.t.Errorf("consul reload has ended with %v, want a refusal that says why", err)
	}
	m.awaitAgent()
	m.stopAgent()
	m.startConsul()
	m.awaitAgent()
	if strings.Contains(m.holdfast.Output(), "cannot open the gossip port") {
		m.t.Errorf("the node of %s waits for the agent's gossip port", m.name)
	}
}

// awaitAgent returns when pid_file names the agent, which writes it after it has opened its ports.
func (m *machine) awaitAgent() {
	m.t.Helper()
	eventually(m.t, func() error {
		if got := m.read(pidFile); got != fmt.Sprint(m.consul.PID()) {
			return fmt.Errorf("%s has %q on %s, whose agent is %d", pidFile, got, m.name, m.consul.PID())
		}
		return nil
	})
}
