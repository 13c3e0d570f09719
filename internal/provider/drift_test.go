// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// drift is a change that Terraform did not make, and what a plan must show of it.
type drift struct {
	name   string
	root   bool // needs real disks or a network namespace
	change func()
	// undo is set if no apply can repair the change. The plan must then be empty, and warn.
	undo func()
	// shows are regular expressions for the plan's output, in which each run of white space is one space.
	shows []string
	// maxLines bounds the diff, if set.
	maxLines int
}

const (
	maxSync   = "storage.max_sync_duration"
	threshold = "storage.wal_failover.unhealthy_op_threshold"

	driftResources = `
locals { at = { location = holdfast_cluster.c.location, id = holdfast_cluster.c.id } }
resource "holdfast_kv" "limit" {
  location   = local.at.location
  cluster_id = local.at.id
  key        = "limit"
  value      = "250"
}
resource "holdfast_acl_policy" "app" {
  location   = local.at.location
  cluster_id = local.at.id
  name       = "app"
  rules      = "key_prefix \"app/\" { policy = \"write\" }"
}
resource "holdfast_acl_token" "admin" {
  location             = local.at.location
  cluster_id           = local.at.id
  policies             = ["00000000-0000-0000-0000-000000000001", holdfast_acl_policy.app.id]
  secret_id_wo         = "47dece21-6f5b-4d4b-9d7c-1b1d6f1c9d55"
  secret_id_wo_version = 1
}`
)

// TestAccDrift makes a series of out-of-band changes to a cluster with ACLs, failover and backups. A plan shows each
// change either as a diff that the apply repairs or as a warning. test/gce does the same for machines and cloud
// objects.
func TestAccDrift(t *testing.T) {
	t.Parallel()
	root := os.Geteuid() == 0
	needAcceptance(t)
	if root && !inOwnNetwork(t) {
		return
	}
	tf := newWorkdir(newSite(t, !root))
	backups := filepath.Join(tf.dir, "backups")
	tf.check(os.Mkdir(backups, 0o700))
	body := fmt.Sprintf(`backup = { destination = "file://%s", interval = "1m", allow_unencrypted = true }
settings = { %q = "300s", "acl.enabled" = "true", "acl.default_policy" = "deny", "quota.prefix.team/" = "1MiB" }`, backups, maxSync)
	if root {
		body += "\n" + `wal_failover = { mode = "side-disk" }`
	}
	tf.configure(body)
	tf.file("resources.tf", driftResources)
	tf.must(0, "apply", "-auto-approve")

	for _, d := range append(tf.repairableDrifts(), tf.faults(backups)...) {
		if d.root && !root {
			t.Logf("%s: skipped, needs root", d.name)
			continue
		}
		t.Log(d.name)
		d.change()
		if d.undo != nil {
			tf.planShows(0, d.shows...)
			d.undo()
		} else {
			if diff := diffOf(tf.planShows(2, d.shows...)); d.maxLines > 0 && strings.Count(diff, "\n") > d.maxLines {
				t.Errorf("%s: the diff has more than %d lines:\n%s", d.name, d.maxLines, diff)
			}
			tf.must(0, "apply", "planned")
		}
		tf.planIsQuiet()
	}

	tf.configureNodes("nodes = { a = {}, b = {}, c = {}, d = { voter = false } }", body)
	if diff := diffOf(tf.planShows(2, "node d: join the cluster")); strings.Count(diff, "\n") > 80 {
		t.Errorf("the diff for one more node has more than 80 lines:\n%s", diff)
	}
	tf.configure(body)

	tf.check(tf.client().RemoveServer(t.Context(), health.DefaultPartition, tf.follower()))
	tf.planShows(2, "removed from the cluster")
	tf.must(0, "destroy", "-auto-approve", "-refresh=false")
}

func (tf *workdir) repairableDrifts() []drift {
	ctx := tf.t.Context()
	policy := func() api.ACLPolicy {
		p, err := tf.client().ACLPolicyByName(ctx, "app")
		tf.check(err)
		return p
	}
	setPolicy := func(p api.ACLPolicy) {
		_, err := tf.client().SetACLPolicy(ctx, p)
		tf.check(err)
	}
	return []drift{{
		name: "specs, through the agents",
		change: func() {
			tf.putSpec("a", func(s *agentapi.Spec) { s.Log.Level, s.ServerRules.LeaveOnTerminate = "trace", true })
			tf.putSpec("b", func(s *agentapi.Spec) { s.RaftLogStore.Verification.Interval = "5m" })
			tf.putSpec("c", func(s *agentapi.Spec) { s.RaftLogStore.Backend = "boltdb" })
		},
		shows: []string{`node a: spec: log.level: trace → info`, `node a: spec: server.leave_on_terminate: true → false`,
			`"b" = \{.* interval = "5m" -> "60s"`, `"c" = \{.* configured_backend = "boltdb" -> "wal"`},
	}, {
		name: "engine.json, and a restart",
		change: func() {
			path := filepath.Join(tf.site.dir, "nodes", "b", "engine.json")
			text, err := os.ReadFile(path)
			tf.check(err)
			tf.check(os.WriteFile(path, regexp.MustCompile(`"segment_size_mb": *64`).ReplaceAll(text, []byte(`"segment_size_mb": 8`)), 0o600))
			tf.kill(tf.status("b").Engine.PID)
			tf.serves(time.Minute)
		},
		shows: []string{`node b: restart engine \(raft_logstore.wal.segment_size_mb: 8 \(from \S+/engine.json\) → 64\)`},
	}, {
		name:     "one setting",
		change:   func() { tf.setSetting(maxSync, new("250s")) },
		shows:    []string{`"` + maxSync + `" = "250s" -> "300s"`},
		maxLines: 30,
	}, {
		name: "more settings, a policy's rules and a key",
		change: func() {
			tf.setSetting(maxSync, nil)
			tf.setSetting(threshold, new("200ms"))
			tf.setSetting("quota.prefix.team/", new("1GiB"))
			tf.setSetting("acl.default_policy", new("allow"))
			p := policy()
			p.Rules = `key "x" { policy = "read" }`
			setPolicy(p)
			tf.check(tf.client().Put(ctx, "limit", []byte("7"), api.Write{}))
		},
		shows: []string{`\+ "` + maxSync + `" = "300s"`, `- "` + threshold + `" = "200ms"`, `"acl.default_policy" = "allow" -> "deny"`,
			`rules = "key \\"x\\".* -> "key_prefix`, `value = "7" -> "250"`, `"quota.prefix.team/" = "1GiB" -> "1MiB"`},
	}, {
		name:   "a policy is deleted",
		change: func() { tf.check(tf.client().DeleteACLPolicy(ctx, policy().ID)) },
		shows:  []string{`holdfast_acl_policy.app will be created`, `holdfast_acl_token.admin will be updated`},
	}, {
		name: "a policy is deleted and created again",
		change: func() {
			tf.check(tf.client().DeleteACLPolicy(ctx, policy().ID))
			setPolicy(api.ACLPolicy{Name: "app"})
		},
		shows: []string{`holdfast_acl_policy.app will be`, `holdfast_acl_token.admin will be updated`},
	}, {
		name: "an engine is stopped",
		change: func() {
			_, err := tf.Node("c").Agent().Stop(ctx)
			tf.check(err)
		},
		shows: []string{`engine = "stopped" -> "running"`, `node c: start engine`},
	}, {
		name:   "an engine is paused",
		change: func() { tf.check(syscall.Kill(tf.status("a").Engine.PID, syscall.SIGSTOP)) },
		shows:  []string{`node a: the engine does not respond`, `node a: restart engine`},
	}, {
		name: "a side disk is unmounted",
		root: true,
		change: func() {
			_, err := tf.Node("b").Agent().Stop(ctx)
			tf.check(err)
			tf.check(syscall.Unmount(tf.status("b").Side.Mountpoint, syscall.MNT_DETACH))
		},
		shows: []string{`side_disk is not mounted`, `node b: mount side_disk again`},
	}}
}

// faults are the changes that no apply repairs.
func (tf *workdir) faults(backups string) []drift {
	var thaw func()
	var rule []string
	cutOff := func(nodes ...string) {
		rule = []string{"pref", "5", "ipproto", "tcp", "dport", "8300", "blackhole"}
		if len(nodes) > 0 {
			host, _, err := net.SplitHostPort(tf.status(nodes[0]).Engine.HTTPAddress)
			tf.check(err)
			rule = append(rule, "to", host)
		}
		ip(tf.t, append([]string{"rule", "add"}, rule...)...)
	}
	connect := func() { ip(tf.t, append([]string{"rule", "del"}, rule...)...) }
	return []drift{{
		name:   "a side disk is frozen",
		root:   true,
		change: func() { thaw = tf.freezeAt(*tf.status("a").Side) },
		undo:   func() { thaw() },
		shows:  []string{`node a: the (side disk .* does not respond|log of .* cannot fail over)`},
	}, {
		name: "a data disk is frozen",
		root: true,
		change: func() {
			thaw = tf.freeze("c")
			tf.write(3)
		},
		undo:  func() { thaw() },
		shows: []string{`node c: the log of .* writes to the side disk`},
	}, {
		name:   "a server is cut off",
		root:   true,
		change: func() { cutOff(tf.follower()) },
		undo:   connect,
		shows:  []string{`Warning: A node is cut off from the leader`, `node [ab]: the server has no contact with [abc], the leader`},
	}, {
		name:   "there is no leader",
		root:   true,
		change: func() { cutOff() },
		undo:   connect,
		shows:  []string{`Warning: The cluster has no leader`},
	}, {
		name: "backups fail",
		change: func() {
			tf.check(errors.Join(os.Rename(backups, backups+".away"), os.WriteFile(backups, nil, 0o600)))
			tf.transferLeadership()
		},
		undo: func() {
			tf.check(errors.Join(os.Remove(backups), os.Rename(backups+".away", backups)))
			tf.transferLeadership()
		},
		shows: []string{`Warning: Backups are failing`},
	}}
}

// planShows plans until the exit code and the output are as given, and saves that plan as "planned".
func (tf *workdir) planShows(code int, patterns ...string) (out string) {
	tf.t.Helper()
	tf.eventually(90*time.Second, func() error {
		var got int
		got, out = tf.run("plan", "-detailed-exitcode", "-out=planned")
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(terraform.Unwrap(out)) {
				return fmt.Errorf("the plan lacks %s:\n%s", pattern, out)
			}
		}
		if got != code {
			return fmt.Errorf("the plan exits with %d, want %d:\n%s", got, code, out)
		}
		return nil
	})
	return out
}

// planIsQuiet plans until there is neither a change nor a warning.
func (tf *workdir) planIsQuiet() {
	tf.t.Helper()
	tf.eventually(90*time.Second, func() error {
		code, out := tf.run("plan", "-detailed-exitcode")
		if code != 0 || strings.Count(out, "Warning:") > strings.Count(out, "Warning: Provider development overrides") {
			return fmt.Errorf("the plan exits with %d:\n%s", code, out)
		}
		return nil
	})
}

// diffOf returns the part of a plan's output that shows the changes of resources.
func diffOf(out string) string {
	_, diff, _ := strings.Cut(out, "will perform the following actions:")
	diff, _, _ = strings.Cut(diff, "\nPlan: ")
	return strings.TrimSpace(diff) + "\n"
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// follower names a server that does not lead.
func (s *site) follower() string {
	s.t.Helper()
	if leader, _ := s.leader(); leader == "a" {
		return "b"
	}
	return "a"
}

// transferLeadership restarts the leader. Its successor checks the backup destination immediately.
func (s *site) transferLeadership() {
	s.t.Helper()
	leader, _ := s.leader()
	_, err := s.Node(leader).Agent().Restart(s.t.Context())
	s.check(err)
	s.serves(time.Minute)
}

// inOwnNetwork reports whether the test runs in a network namespace of its own. If not, it runs the test again in one.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	const inside = "HOLDFAST_TEST_NETNS"
	if os.Getenv(inside) != "" {
		ip(t, "link", "set", "lo", "up")
		// Rules of lower preference than the local table never see loopback traffic.
		ip(t, "rule", "add", "pref", "10", "lookup", "local")
		ip(t, "rule", "del", "pref", "0")
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return false
}

func ip(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "ip", args...).CombinedOutput(); err != nil {
		t.Fatalf("ip %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
