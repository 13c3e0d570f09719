// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// gameDayAlerts has the labels of all alerts that an incident fires within a quarter of an hour. The other incidents fire none.
var gameDayAlerts = map[string][]string{
	"a service's token is deleted, and its check fails once": {`alertname="HoldfastFinding",kind="services_not_synced"`},
	"the machine of a lock's holder dies":                    {`alertname="HoldfastNodeDown"`, `alertname="HoldfastQuorumAtRisk"`},
	"a firewall cuts a client node off":                      {`alertname="HoldfastLinkFailing"`},
	"the backup directory disappears":                        {`alertname="HoldfastBackupFailing"`},
	"a clock is two hours ahead":                             {`alertname="HoldfastFinding",kind="clock_skew"`},
}

const (
	scrapeInterval = 10 * time.Second
	// scrapes is how often the nodes are scraped after an incident, and repeats how often the last result is then repeated.
	scrapes, repeats = 4, 90
)

// A recording has the values of each series, in the notation of promtool.
type recording map[string]*[scrapes]string

func (r recording) set(series string, scrape int, value string) {
	if r[series] == nil {
		r[series] = (*[scrapes]string)(slices.Repeat([]string{"stale"}, scrapes))
	}
	r[series][scrape] = value
}

// record scrapes the findings of all nodes. Their other metrics are shared by the whole process, so test/docs covers those.
func (g *gameDay) record() recording {
	r := recording{}
	for i := range scrapes {
		time.Sleep(scrapeInterval) // virtual time
		r.scrape(i, `node="web",voter="no",role="client"`, g.metrics(g.web))
		for _, name := range g.Names() {
			var text string
			if n := g.nodes[name].node; n != nil {
				text = g.metrics(n)
			}
			r.scrape(i, fmt.Sprintf(`node=%q,voter="yes"`, name), text)
		}
	}
	return r
}

func (g *gameDay) metrics(at endpoint) string {
	return g.expectResponse(at, "GET /v1/agent/metrics?format=prometheus&token=root", "", http.StatusOK, "health_healthy")
}

// scrape adds the response of one target, which is empty if that is down.
func (r recording) scrape(i int, target, text string) {
	target = `job="holdfast",cluster="c",` + target
	up := "1"
	if text == "" {
		up = "0"
	}
	r.set("up{"+target+"}", i, up)
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "health_") {
			continue
		}
		series, value, _ := strings.CutLast(line, " ")
		name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		r.set(fmt.Sprintf("%s{%s,%s}", name, target, labels), i, strings.TrimSpace(value))
	}
}

// input returns the series for promtool, with the last scrape repeated.
func (r recording) input() (all []map[string]string) {
	for _, series := range slices.Sorted(maps.Keys(r)) {
		values := strings.Join(r[series][:], " ")
		if r[series][scrapes-1] != "stale" {
			values += fmt.Sprint("x", repeats)
		}
		all = append(all, map[string]string{"series": series, "values": values})
	}
	return all
}

// TestGameDayAlerts records the metrics after each incident in virtual time, and has Prometheus's promtool evaluate the example
// rules over them.
func TestGameDayAlerts(t *testing.T) {
	t.Parallel()
	tier.Need(t, tier.Programs, tier.Long)
	for name := range gameDayAlerts {
		if gameDayIncidents[name] == nil {
			t.Errorf("there is no incident %q", name)
		}
	}
	for name, play := range gameDayIncidents {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var r recording
			virtual.Test(t, func(t *testing.T) {
				g := newGameDay(t)
				g.metrics(g.web) // as Prometheus has before the incident
				play(g)
				r = g.record()
			})
			expectAlerts(t, r, gameDayAlerts[name])
		})
	}
}

// An address is the endpoint of a server that does not report its own.
type address string

func (a address) HTTPAddr() string { return string(a) }

// listenPending starts a server with an empty store, which waits for two others.
func (c *Cluster) listenPending(name string) endpoint {
	c.tb.Helper()
	cfg := *c.Config(name)
	s := node.Store{Path: filepath.Join(c.dir, name+"-pending"), ID: "store-" + name}
	if err := store.Create(s.Path, store.Identity{Cluster: cfg.Cluster, Node: name, NodeID: cfg.NodeID, StoreID: s.ID}); err != nil {
		c.tb.Fatal(err)
	}
	cfg.Stores = []node.Store{s}
	cfg.Servers = slices.DeleteFunc(slices.Clone(cfg.Servers), func(s node.Server) bool { return s.Name != name })
	cfg.FindServers, cfg.BootstrapExpect, cfg.Gossip = true, 3, &node.Gossip{}
	cfg.HTTPAddress = fmt.Sprint("127.0.0.1:", c.net.freePorts(c.tb, 1)[0])
	pending, err := node.Listen(cfg, cfg.BootstrapExpect)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(func() {
		if err := pending.Shutdown(context.Background()); err != nil {
			c.tb.Error(err)
		}
	})
	return address(cfg.HTTPAddress)
}

// TestAlertsWithoutACluster fails if a server that has no cluster yet omits health.available, as a client node does.
func TestAlertsWithoutACluster(t *testing.T) {
	t.Parallel()
	r := recording{}
	virtual.Test(t, func(t *testing.T) {
		g := &gameDay{Cluster: newStopped(t, Options{Servers: 2})}
		for _, name := range g.Names() {
			text := g.metrics(g.listenPending(name))
			if !strings.Contains(text, "\nhealth_available 0\n") {
				t.Errorf("%s does not report that the cluster is unavailable", name)
			}
			for i := range scrapes {
				r.scrape(i, fmt.Sprintf(`node=%q,voter="yes"`, name), text)
			}
		}
	})
	if tier.Has(tier.Programs) && tier.Has(tier.Long) {
		expectAlerts(t, r, []string{`alertname="HoldfastNoLeader"`, `alertname="HoldfastFinding",kind="joining"`})
	}
}

func expectAlerts(t *testing.T, r recording, alerts []string) {
	t.Helper()
	type object = map[string]any
	var want []object
	for _, labels := range alerts {
		want = append(want, object{"labels": "{" + labels + "}", "value": 1})
	}
	rules, err := filepath.Abs("../../examples/monitoring/rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	check := object{"expr": `max by (alertname, kind) (max_over_time(ALERTS{alertstate="firing"}[15m]))`, "eval_time": "15m", "exp_samples": want}
	test := object{"interval": scrapeInterval.String(), "input_series": r.input(), "promql_expr_test": []object{check}}
	text, err := yaml.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": "30s", "tests": []object{test}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s\n%s", err, out, text)
	}
}
