// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const timelinePath = api.TimelinePath + "?limit=10000"

// timeline reads the timeline. query starts with an ampersand, unless it is empty.
func (c *Cluster) timeline(at endpoint, query string) (t api.Timeline) {
	c.tb.Helper()
	if err := json.Unmarshal([]byte(c.expectResponse(at, "GET "+timelinePath+query, "", http.StatusOK, "")), &t); err != nil {
		c.tb.Fatal(err)
	}
	return t
}

// awaitEvent waits for an event whose JSON has all the texts.
func (c *Cluster) awaitEvent(at endpoint, query string, texts ...string) (found api.TimelineEvent) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprintf("an event with %q", texts), func() error {
		var all strings.Builder
		for _, e := range c.timeline(at, query).Events {
			line, _ := json.Marshal(e) // it has just been decoded
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(line), text) }) {
				found = e
				return nil
			}
			fmt.Fprintf(&all, "\n%s", line)
		}
		time.Sleep(250 * time.Millisecond) // virtual time; a read reuses the other servers' events for that long
		return fmt.Errorf("the events are:%s", &all)
	})
	return found
}

// restartAll leaves the servers nothing but their files.
func (c *Cluster) restartAll() {
	c.tb.Helper()
	for _, name := range c.names {
		c.Stop(name)
	}
	for _, name := range c.names {
		c.Start(name)
	}
	c.Leader("default")
}

// An incident is a fault with the event that must name its cause.
type incident struct {
	configure func(*node.Config)
	// begin causes the fault. It returns the texts of the event, and the function that ends the fault, if any.
	begin func(c *Cluster) (texts []string, end func())
}

func stallOf(long time.Duration) incident {
	return incident{begin: func(c *Cluster) ([]string, func()) {
		c.Data("a").Freeze()
		time.Sleep(long)
		return []string{`"kind":"stall","node":"a"`, "its data disk hangs", c.Config("a").Stores[0].Path}, c.Thaw
	}}
}

func incidents() map[string]incident {
	var free atomic.Int64
	free.Store(1 << 30)
	return map[string]incident{
		"a short stall": stallOf(15 * time.Second),
		"a stall that ends in an exit, and a new disk": {begin: func(c *Cluster) ([]string, func()) {
			c.set(settings.MaxSyncDuration, "5s")
			c.set(settings.MaxSyncExit, settings.ExitIfQuorum)
			c.Data("a").Freeze()
			c.writeFor("c", 8*time.Second)
			stall := c.awaitEvent(c.Node("c"), "&token=root", `"kind":"stall","node":"a"`, `"interrupted":true`)
			if lasted := stall.Span.Until.Sub(stall.At); lasted < 4*time.Second || lasted > 8*time.Second {
				c.tb.Errorf("the stall lasted %v", lasted)
			}
			return []string{`"kind":"exit","node":"a"`, "after a failure", c.Config("a").Stores[0].Path}, func() {
				c.Thaw()
				_ = c.Node("a").Shutdown(c.tb.Context()) // it may repeat the error of its exit
				c.blank("a")
				c.Start("a")
				c.awaitEvent(c.Node("a"), "&token=root", `"kind":"membership","node":"a"`, "promoted")
			}
		}},
		"a full disk": {
			configure: func(cfg *node.Config) {
				if cfg.Node == "a" {
					cfg.Disks = smallDisks{cfg.Disks, &free}
				}
			},
			begin: func(*Cluster) ([]string, func()) {
				free.Store(1 << 20)
				return []string{`"node":"a"`, `"subject":"disk_full"`}, func() { free.Store(1 << 30) }
			},
		},
		"a corrupt file": {configure: snapshotEvery(1000), begin: func(c *Cluster) ([]string, func()) {
			c.fillFiles()
			c.setSetting(settings.ScrubInterval, "2s")
			path := c.corrupt("a", snapshotState, flipBit)
			return []string{`"kind":"repair","node":"a"`, path + " was found corrupt"}, func() {
				c.awaitEvent(c.Node("c"), "&token=root", path+" was repaired")
			}
		}},
		"a dead server": {begin: func(c *Cluster) ([]string, func()) {
			c.Kill("a")
			return []string{`"node":"a"`, `"subject":"unreachable"`}, func() { c.Start("a") }
		}},
		"two dead servers": {begin: func(c *Cluster) ([]string, func()) {
			c.killAll("a", "b")
			return []string{`"kind":"quorum"`, "down or unreachable: a, b"}, func() { c.startTogether("a", "b") }
		}},
		"a failed link": {begin: func(c *Cluster) ([]string, func()) {
			c.Cut("a", "b", true)
			return []string{`"node":"a"`, `"subject":"partial_partition"`}, func() { c.Cut("a", "b", false) }
		}},
		"a full quota": {configure: func(cfg *node.Config) { cfg.Limits.DataQuota = 400_000 }, begin: func(c *Cluster) ([]string, func()) {
			c.Put("c", "logs/1", strings.Repeat("x", 400_000))
			c.awaitEvent(c.Node("c"), "&token=root", `"subject":"data_quota"`)
			return []string{`"kind":"quota"`, `"subject":"logs/"`}, func() { c.apply("c", kv.Command{Op: kv.OpDelete, Key: "logs/1"}) }
		}},
		"a flooding token": {begin: func(c *Cluster) ([]string, func()) {
			accessor := c.createAppToken(c.Node("a"), `key_prefix "" { policy = "write" }`)
			c.set(settings.TokenRate+accessor, "1")
			for range 22 {
				for range 3 {
					c.request(c.Node("a"), http.MethodPut, "/v1/kv/k?token="+appToken, "v")
				}
				time.Sleep(time.Second)
			}
			return []string{`"kind":"usage","node":"a"`, accessor}, nil
		}},
		"a restore": {begin: func(c *Cluster) ([]string, func()) {
			c.Put("a", "k", "v")
			c.restore("a", []byte(c.expectResponse(c.Node("a"), "GET /v1/snapshot?token=root", "", http.StatusOK, "")))
			return []string{`"kind":"restore"`, `"keys":1`}, nil
		}},
		"a deleted prefix": {begin: func(c *Cluster) ([]string, func()) {
			accessor := c.createAppToken(c.Node("a"), `key_prefix "" { policy = "write" }`)
			c.Put("a", "app/1", "v")
			c.Put("a", "app/2", "v")
			c.expectResponse(c.Node("a"), "DELETE /v1/kv/app/?recurse&token="+appToken, "", http.StatusOK, "")
			return []string{`"kind":"deletion"`, `"subject":"app/"`, `"keys":2`, `"accessor":"` + accessor + `","node":"a"`}, nil
		}},
		"a lock whose holder has died": {begin: func(c *Cluster) ([]string, func()) {
			c.apply("a", kv.NewSession(&kv.Session{ID: "s", Node: "a", TTL: "1s", TTLValue: time.Second}))
			c.apply("a", kv.Command{Op: kv.OpLock, Key: "jobs/report", Session: "s"})
			return []string{`"subject":"jobs/report"`, `"reason":"ttl_expired"`}, nil
		}},
		"a service that is missing from DNS": {begin: func(c *Cluster) ([]string, func()) {
			c.registerInstance(c.Node("a"), "x", api.HealthPassing)
			c.registerInstance(c.Node("a"), "x", api.HealthCritical)
			return []string{`"kind":"check","node":"x"`, `"service":"shop","from":"passing","to":"critical"`}, func() {
				c.registerInstance(c.Node("a"), "x", api.HealthPassing)
			}
		}},
	}
}

// The timeline names the cause of an incident while it lasts, and again after it has ended and all servers have restarted.
// Events do not expire, so the test does not wait for an hour.
func TestTimelineNamesTheCause(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, i := range incidents() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
					withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
					if i.configure != nil {
						i.configure(cfg)
					}
				}})
				for _, name := range c.names {
					c.awaitResponse(c.Node(name), "/v1/acl/token/self?token=root", "Initial Management")
				}
				texts, end := i.begin(c)
				during := c.awaitEvent(c.Node("c"), "&token=root", texts...)
				if end != nil {
					end()
				}
				time.Sleep(2 * time.Second)
				c.restartAll()
				after := c.awaitEvent(c.Node("b"), "&token=root", texts...)
				if !after.At.Equal(during.At) {
					t.Errorf("the event was %+v, and is now %+v", during, after)
				}
			})
		})
	}
}

// Servers that start within seconds of each other record no problem.
func TestTimelineOfANormalStart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		for _, name := range c.names {
			c.Stop(name)
		}
		for _, name := range c.names {
			c.Start(name)
			time.Sleep(2 * time.Second) // virtual time
		}
		time.Sleep(20 * time.Second)
		if got := c.timeline(c.Node("a"), "&kind=finding&kind=quorum").Events; len(got) > 0 {
			t.Errorf("the problems are %+v", got)
		}
	})
}

// The servers exchange their events with TLS. Once their certificates have expired, each still reports its own on the plain port.
func TestTimelineOfExpiredCertificates(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const lifetime = 15 * time.Second
		a := newAuthority(t)
		c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			key, err := pki.NewKey()
			a.fatal(err)
			cert, err := a.ca.Sign(key.Public(), pki.Identity{Cluster: clusterID, Role: pki.Node, Name: cfg.Node}, []string{"127.0.0.1"}, time.Now(), lifetime)
			a.fatal(err)
			a.trust(cfg.Node, a.ca.Cert)
			a.fatal(pki.WriteKey(a.dir(cfg.Node).Node().Key, key))
			a.fatal(pki.WriteCerts(a.dir(cfg.Node).Node().Cert, cert))
			cfg.Security, cfg.HTTPSAddress = a.open(cfg.Node, pki.Node), "127.0.0.1:0"
		}})
		c.awaitEvent(c.Node("a"), "", `"kind":"start","node":"c"`)
		time.Sleep(lifetime)
		c.awaitEvent(c.Node("a"), "", `"node":"a"`, "node.crt has expired", `"ongoing":true`)
		c.restartAll() // with new certificates
		c.awaitEvent(c.Node("b"), "", `"node":"a"`, "node.crt has expired", `"interrupted":true`)
	})
}

func TestTimelineOfABootstrapReset(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.awaitLevel(c.Leader("default"), kv.LatestLevel())
		c.enableACLsBySettings("deny")
		refusal := c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", http.StatusForbidden, "reset index")
		index := regexp.MustCompile(`[0-9]+`).FindString(refusal)
		if err := os.WriteFile(filepath.Join(c.Config("a").Stores[0].Path, "acl-bootstrap-reset"), []byte(index), 0o600); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", http.StatusOK, "")
		c.restartAll()
		c.awaitEvent(c.Node("a"), "&token="+managerSecret, `"kind":"acl"`, "was reset")
		c.awaitEvent(c.Node("a"), "&token="+managerSecret, `"subject":"acl.default_policy"`, `"accessor"`)
	})
}

// A token sees the events whose subjects it may read, also through a client node. A server that cannot check it shows only
// the public ones.
func TestTimelinePermissions(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		web := c.client("web", "c")
		c.createAppToken(c.Node("c"), `key_prefix "team/" { policy = "read" }
			key "team/mixed/secret" { policy = "deny" }
			session "x" { policy = "read" }
			node "x" { policy = "read" }`)
		c.awaitResponse(web, "/v1/acl/token/self?token="+appToken, "app")
		c.registerInstance(web, "x", api.HealthCritical)
		for _, node := range []string{"x", "a"} {
			c.apply("c", kv.NewSession(&kv.Session{ID: "of-" + node, Node: node}))
			c.apply("c", kv.Command{Op: kv.OpLock, Key: "team/lock-" + node, Session: "of-" + node})
			c.apply("c", kv.Command{Op: kv.OpLock, Key: "other/lock-" + node, Session: "of-" + node})
			c.expectResponse(web, "PUT /v1/session/destroy/of-"+node+"?token=root", "", http.StatusOK, "")
		}
		for _, prefix := range []string{"team/own/", "team/mixed/", "other/"} {
			c.Put("c", prefix+"k", "v")
			c.expectResponse(web, "DELETE /v1/kv/"+prefix+"?recurse&token=root", "", http.StatusOK, "")
		}
		c.awaitEvent(web, "&token=root", `"kind":"deletion"`, `"subject":"other/"`, `"node":"web"`)
		c.awaitEvent(web, "&token=root", `"reason":"session_destroyed"`, `"node":"web"`)

		private := func(timeline api.Timeline) (all []string) {
			for _, e := range timeline.Events {
				if e.Author != nil {
					t.Errorf("the author is visible: %+v", e)
				}
				public := []api.TimelineKind{api.TimelineStart, api.TimelineExit, api.TimelineElection, api.TimelineQuorum, api.TimelineFinding, api.TimelineMembership}
				if !slices.Contains(public, e.Kind) {
					all = append(all, fmt.Sprint(e.Kind, " ", e.Node, " ", e.Subject))
				}
			}
			return all
		}
		if diff := cmp.Diff([]string{"node x ", "lock x team/lock-x", "deletion  team/own/"}, private(c.timeline(web, "&token="+appToken))); diff != "" {
			t.Error(diff)
		}
		if all := c.timeline(web, ""); len(private(all)) > 0 || len(all.Events) == 0 {
			t.Errorf("without a token: %+v", all)
		}
		c.expectResponse(web, "GET "+timelinePath+"&token="+unknownID, "", http.StatusForbidden, "ACL not found")
		for _, bad := range []string{"kind=nonsense", "since=1h", "limit=0", "limit=10001"} {
			c.expectResponse(web, "GET "+api.TimelinePath+"?"+bad, "", http.StatusBadRequest, "")
		}

		c.set(settings.KeyListPolicy, "true")
		time.Sleep(time.Second) // virtual time, in which all servers apply it
		if diff := cmp.Diff([]string{"node x "}, private(c.timeline(web, "&token="+appToken))); diff != "" {
			t.Errorf("without the permission to list keys: %s", diff)
		}
		if diff := cmp.Diff([]string{"lock x team/lock-x"}, private(c.timeline(web, "&subject=team/lock-x&exact&token="+appToken))); diff != "" {
			t.Errorf("for a key that the token knows: %s", diff)
		}

		c.Stop("a")
		c.Stop("b")
		time.Sleep(10 * time.Second)
		c.awaitEvent(c.Node("c"), "&token=root", `"kind":"deletion"`)
		c.expectResponse(c.Node("c"), "GET "+timelinePath+"&token="+unknownID, "", http.StatusInternalServerError, "No cluster leader")
		c.Stop("c")
		c.Start("c")
		for _, token := range []string{"root", unknownID} {
			if all := c.timeline(c.Node("c"), "&token="+token); all.Withheld == "" || len(all.Missing) != 2 || len(private(all)) > 0 || len(all.Events) < 4 {
				t.Errorf("without a leader: %+v", all)
			}
		}
	})
}

// A server starts with a damaged timeline, and gets the lost events from the others. A replay adds none.
func TestDamagedTimeline(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put("a", "app/k", "v")
		c.expectResponse(c.Node("a"), "DELETE /v1/kv/app/?recurse", "", http.StatusOK, "")
		want := c.awaitEvent(c.Node("a"), "", `"kind":"deletion"`, `"author"`)
		c.Stop("a")
		if err := os.WriteFile(filepath.Join(c.Config("a").Stores[0].Path, "timeline.jsonl"), []byte("\x00\x00\n{\"version\":1,"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		c.Start("a")
		time.Sleep(5 * time.Second)
		c.Isolate("a", true)
		if diff := cmp.Diff([]api.TimelineEvent{want}, c.timeline(c.Node("a"), "&kind=deletion").Events); diff != "" {
			t.Error(diff)
		}
	})
}

// The timeline keeps the name of a setting, also after its reset.
func TestSecretCannotNameASetting(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		a := c.Node("a")
		accessor := c.createAppToken(a, `operator = "read"`)
		const put, change = "PUT /v1/operator/settings?token=root", `{"settings": {"rate.token.%s": %s}}`
		for _, value := range []string{`"10"`, "null"} {
			c.expectResponse(a, put, fmt.Sprintf(change, appToken, value), http.StatusBadRequest, settings.TokenRate+accessor)
			c.expectResponse(a, put, fmt.Sprintf(change, accessor, value), http.StatusOK, "true")
		}
	})
}
