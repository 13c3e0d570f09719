// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

// TestAccOptions declares engine options, checks them in the running engines, changes some, and repairs manual edits.
func TestAccOptions(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	keys := map[string]string{"1": "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=", "2": "X4SYOinf2pTAcAHRhpj7dA=="}
	cfg := func(datacenter, domain, key, version string) string {
		return s.withNodes(`nodes = { a = { locality = "zone=a" }, b = {}, c = {} }`, fmt.Sprintf(`
  datacenter              = %q
  domain                  = %q
  gossip_key              = %q
  gossip_key_version      = %q
  ports                   = { dns = 8600 }
  dns_config              = { service_ttl = { "*" = "5s" }, soa = { min_ttl = 2 } }
  performance             = { rpc_hold_timeout = "9s", http_fast_path = false }
  leader_placement        = { mode = "off", preferred_locality = "zone=a" }
  raft_snapshot_threshold = 500
  enable_debug            = true
  check_update_interval   = "0s"
  node_meta               = { rack = "r1" }
  other_datacenters       = [{ name = "west", addresses = ["127.0.0.1:1"] }]
  log                     = { level = "error" }
  log_sinks               = [{ name = "audit", type = "file", channels = "audit", format = "json" }]
  settings                = { "acl.enabled" = "true", "acl.default_policy" = "allow" }`, datacenter, domain, keys[key], version))
	}
	changed := cfg("east", "kv.internal", "2", "2")
	var firstPID int
	noKeys := func(state *terraform.State) error {
		status, err := json.Marshal(s.status("a"))
		log, _ := os.ReadFile(s.fileOf("a", "engine.log"))
		for _, key := range keys {
			if strings.Contains(state.String()+string(status)+string(log)+s.get("a", "/_status/stores"), key) {
				return errors.New("the gossip key is in the state, a status or a log")
			}
		}
		return err
	}
	const rates = `limits = { request_limits = { mode = "enforcing", client_read_rate = 2 } }`
	reloadedRates := func(enforced bool) resource.TestCheckFunc {
		return func(state *terraform.State) error {
			for name, value := range state.RootModule().Resources[address].Primary.Attributes {
				if strings.HasPrefix(name, "planned_operations.") && strings.Contains(value, "restart") {
					return fmt.Errorf("the plan has the operation %q", value)
				}
			}
			if pid := s.status("b").Engine.PID; pid != firstPID {
				return fmt.Errorf("the engine was restarted: pid %d, then %d", firstPID, pid)
			}
			s.eventually(30*time.Second, func() error {
				if got := s.limitsReads("b"); got != enforced {
					return fmt.Errorf("reads are limited = %t, want %t", got, enforced)
				}
				return nil
			})
			return nil
		}
	}

	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		Steps: []resource.TestStep{{
			Config: cfg("east", "example", "1", "1"),
			Check: resource.ComposeAggregateTestCheckFunc(noKeys, s.resolves("consul.service.east.example."), func(*terraform.State) error {
				if got := s.get("b", "/v1/catalog/datacenters"); !strings.Contains(got, `"east"`) || !strings.Contains(got, `"west"`) {
					return fmt.Errorf("the datacenters are %s", got)
				}
				s.eventually(30*time.Second, func() error {
					s.get("a", "/v1/acl/tokens") // denied
					text, err := os.ReadFile(s.fileOf("a", "logs/holdfast-audit.log"))
					if !strings.Contains(string(text), `"path":"/v1/acl/tokens"`) {
						return errors.Join(fmt.Errorf("the audit log is %q", text), err)
					}
					return nil
				})
				return nil
			}),
		}, {
			Config:      strings.Replace(cfg("east", "example", "1", "1"), `preferred_locality = "zone=a"`, `preferred_locality = "zone=x"`, 1),
			ExpectError: regexp.MustCompile(`No voter is in the preferred locality`),
		}, {
			Config: strings.NewReplacer(`mode = "off", preferred_locality = "zone=a"`, `mode = "auto"`, `"r1"`, `"r2"`).Replace(cfg("east", "example", "1", "1")),
			Check: func(*terraform.State) error {
				s.eventually(30*time.Second, func() error {
					if got := s.get("a", "/v1/catalog/nodes"); strings.Count(got, `"rack":"r2"`) != 3 {
						return fmt.Errorf("the nodes are %s", got)
					}
					return nil
				})
				if pid := s.status("b").Engine.PID; pid != firstPID {
					return fmt.Errorf("the engine was restarted: pid %d, then %d", firstPID, pid)
				}
				if got := s.get("b", "/_status/stores"); !regexp.MustCompile(`"leader_placement":\s*{\s*"mode":\s*"auto"`).MatchString(got) {
					return fmt.Errorf("the status is %s", got)
				}
				return nil
			},
			PreConfig: func() { firstPID = s.status("b").Engine.PID },
		}, {
			Config: strings.Replace(cfg("east", "example", "1", "1"), "enable_debug", rates+"\n  enable_debug", 1),
			Check:  reloadedRates(true),
		}, {
			Config: cfg("east", "example", "1", "1"),
			Check:  reloadedRates(false),
		}, {
			Config:      cfg("north", "example", "1", "1"),
			ExpectError: regexp.MustCompile(`(?s)datacenter: "east" → "north".*restore_from`),
		}, {
			Config:      cfg("east", "kv.internal", "2", "1"),
			ExpectError: regexp.MustCompile(`gossip_key\s+has\s+changed,\s+but\s+gossip_key_version\s+has\s+not`),
		}, {
			Config: changed,
			Check: resource.ComposeAggregateTestCheckFunc(noKeys, s.resolves("consul.service.kv.internal."), func(*terraform.State) error {
				s.eventually(time.Minute, func() error {
					if members := s.get("a", "/v1/agent/members"); strings.Count(members, `"Status":1`) != 3 {
						return fmt.Errorf("the gossip members are %s", members)
					}
					return nil
				})
				return nil
			}),
		}, {
			PreConfig: func() {
				s.editEngine("b", true, `"kv.internal"`, `"edited"`, `"60s"`, `"5m"`)
				s.editEngine("c", true, `"log_level": "error"`, `"log_level": "debug"`)
				s.editEngine("a", false, `"9s"`, `"1s"`)
			},
			Config: changed,
			ConfigPlanChecks: before(
				expectEffectiveChange("b", "restart_required", fmt.Sprintf("[domain: edited (from %[1]s) → kv.internal raft_logstore.verification.interval: 5m (from %[1]s) → 60s]",
					s.fileOf("b", "engine.json")), "[]"),
				expectEffectiveChange("b", "raft_logstore", "5m", "60s", "verification", "interval"),
				expectEffectiveChange("c", "pending", "[engine: reload the configuration (log.level: debug → error)]", "[]"),
				expectEffectiveChange("c", "restart_required", "[]", "[]"),
				expectEffectiveChange("a", "pending", "[engine: restore "+s.fileOf("a", "engine.json")+" (performance.rpc_hold_timeout: 1s → 9s)]", "[]"),
			),
			Check: s.resolves("consul.service.kv.internal."),
		}, {
			ResourceName:            address,
			ImportState:             true,
			ImportStateId:           "local:" + s.dir,
			ImportStateVerify:       true,
			ImportStateVerifyIgnore: append(keyCounts("a", "b", "c"), "planned_operations"),
		}},
	})
}

// fileOf is the path of a file in a node's directory.
func (s *site) fileOf(node, name string) string { return filepath.Join(s.dir, "nodes", node, name) }

// editEngine replaces text in a node's engine.json, as an operator would.
func (s *site) editEngine(node string, restart bool, oldNew ...string) {
	s.t.Helper()
	path := s.fileOf(node, "engine.json")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.NewReplacer(oldNew...).Replace(string(text))), 0o600)
	}
	if err == nil && restart {
		_, err = s.Node(node).Agent().Restart(s.t.Context())
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.eventually(time.Minute, func() error {
		if ready := s.nodes().Health().Ready; len(ready) != 3 {
			return fmt.Errorf("only %v are ready", ready)
		}
		return nil
	})
}

// get returns the body of a node's response to a request without a token.
func (s *site) get(node, path string) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.status(node).Engine.HTTPAddress+path, http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		s.t.Fatal(err)
	}
	return string(body)
}

// limitsReads reports whether a node refuses part of a burst of reads because of its request_limits.
func (s *site) limitsReads(node string) bool {
	for range 20 {
		if strings.Contains(s.get(node, "/v1/kv/k"), "limits.request_limits") {
			return true
		}
	}
	return false
}

// resolves checks that node b resolves a name to the three servers.
func (s *site) resolves(name string) resource.TestCheckFunc {
	return func(*terraform.State) error {
		server := net.JoinHostPort(s.status("b").Spec.BindAddress, "8600")
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server)
		}}
		s.eventually(time.Minute, func() error {
			found, err := resolver.LookupIP(s.t.Context(), "ip4", name)
			if err == nil && len(found) != 3 {
				err = fmt.Errorf("%s is %v", name, found)
			}
			return err
		})
		return nil
	}
}
