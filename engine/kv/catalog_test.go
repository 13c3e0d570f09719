// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestCatalog runs the scripts in testdata/catalog. Each line of "apply" is one log entry, and its output lists the
// queries of "watch" that it woke:
//
//	register NODE [id=ID] [address=A] [skip=yes] [service=ID:NAME[:TAG]] [check=ID:STATUS[:SERVICE]]…
//	deregister NODE [service=ID] [check=ID]
//	txn VERB,NODE[,ID[,NAME or STATUS]][,index=N] …      verbs as "cas-service"
//	any command of TestStories
//
// "catalog" prints the whole catalog with the index of each query.
func TestCatalog(t *testing.T) {
	datadriven.Walk(t, "testdata/catalog", func(t *testing.T, path string) {
		m := New()
		var watched []Query
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var b strings.Builder
			switch d.Cmd {
			case "watch":
				for line := range strings.Lines(d.Input) {
					watched = append(watched, parseCatalogQuery(t, strings.TrimSpace(line)))
				}
			case "apply":
				for line := range strings.Lines(d.Input) {
					cmd, err := parseCatalogCommand(t, line)
					if err != nil {
						fmt.Fprintf(&b, "%v\n", err)
						continue
					}
					woken, res := applyWatched(t, m, watched, cmd)
					fmt.Fprintf(&b, "index=%d ok=%v", res.Index, res.OK)
					if res.Code != CodeOK {
						b.WriteString(" " + res.Message)
					} else if cmd.Op == OpCatalog {
						b.WriteString(formatRows(t, res.Message))
					}
					b.WriteString(woken + "\n")
				}
			case "catalog":
				return formatCatalog(m.Catalog())
			case "sessions":
				return formatAnswer(m.Read(Query{Kind: QuerySessions}))
			case "get":
				q := Query{Kind: QueryGet}
				d.MaybeScanArgs(t, "key", &q.Key)
				return formatAnswer(m.Read(q))
			case "restart":
				m = throughSnapshot(t, m)
			case "load-again": // into a state machine with a different catalog
				export := exported(t, m.Export(), 1<<20)
				rows := m.Export().Rows
				m = New()
				apply(t, m, registration(t, &api.CatalogRegistration{Node: "other", Address: "x", Service: &api.NodeService{ID: "x", Service: "x"}}),
					Command{Op: OpLoad, Key: "l", Value: export},
					Command{Op: OpSwitch, Key: "l", Index: uint64(rows), Value: AppendLoadSum(nil, LoadSum(0, export))})
			default:
				t.Fatalf("unknown command %q", d.Cmd)
			}
			return b.String()
		})
	})
}

func registration(t *testing.T, r *api.CatalogRegistration) Command {
	t.Helper()
	c, err := Register(r)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// applyWatched applies a command while a goroutine waits on each query.
func applyWatched(t *testing.T, m *StateMachine, watched []Query, cmd Command) (woken string, res Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		woke := make([]bool, len(watched))
		for i, q := range watched {
			go func() {
				_, err := m.Wait(ctx, q, m.Catalog().Index(q))
				woke[i] = err == nil
			}()
		}
		synctest.Wait()
		res = apply(t, m, cmd)[0]
		synctest.Wait()
		if len(watched) > 0 {
			woken = "; woke"
		}
		cancel()
		synctest.Wait()
		for i, q := range watched {
			if woke[i] {
				woken += fmt.Sprintf(" %s %s;", watchable[q.Kind], q.Key)
			}
		}
	})
	return woken, res
}

func parseCatalogQuery(t *testing.T, s string) Query {
	t.Helper()
	name, key, _ := strings.Cut(s, " ")
	for kind, is := range watchable {
		if is == name {
			return Query{Kind: kind, Key: key}
		}
	}
	t.Fatalf("unknown query %q", s)
	return Query{}
}

var watchable = map[QueryKind]string{QueryNodes: "nodes", QueryServices: "services", QueryChecks: "checks", QueryNode: "node",
	QueryNodeChecks: "node-checks", QueryService: "service"}

func parseCatalogCommand(t *testing.T, line string) (Command, error) {
	t.Helper()
	fields := strings.Fields(line)
	switch fields[0] {
	case "register":
		r := api.CatalogRegistration{Node: fields[1]}
		for _, f := range fields[2:] {
			name, v, _ := strings.Cut(f, "=")
			p := append(strings.Split(v, ":"), "", "")
			switch name {
			case "id":
				r.ID = v
			case "address":
				r.Address = v
			case "skip":
				r.SkipNodeUpdate = true
			case "service":
				r.Service = &api.NodeService{ID: p[0], Service: p[1]}
				if p[2] != "" {
					r.Service.Tags = []string{p[2]}
				}
			case "check":
				r.Checks = append(r.Checks, api.HealthCheck{CheckID: p[0], Status: p[1], ServiceID: p[2]})
			default:
				t.Fatalf("unknown field %q", f)
			}
		}
		return Register(&r)
	case "deregister":
		d := api.CatalogDeregistration{Node: fields[1]}
		for _, f := range fields[2:] {
			if name, v, _ := strings.Cut(f, "="); name == "service" {
				d.ServiceID = v
			} else {
				d.CheckID = v
			}
		}
		return Deregister(&d)
	case "txn":
		c := Command{Op: OpCatalog}
		for _, f := range fields[1:] {
			op := parseRowOp(t, f)
			c.Value = AppendTxn(c.Value, []TxnOp{op})
		}
		return c, c.Validate()
	}
	return parseCommand(t, line), nil
}

func parseRowOp(t *testing.T, s string) TxnOp {
	t.Helper()
	verb, rest, _ := strings.Cut(s, ",")
	for v := VerbSetNode; v <= maxVerb; v++ {
		if strings.ReplaceAll(v.String(), " ", "-") != verb {
			continue
		}
		o := parseTxnOp(t, "set,"+rest) // parses the index
		f := append(strings.Split(rest, ","), "", "")
		var err error
		switch table, _, _ := v.catalog(); table {
		case tableNodes:
			o, err = NodeOp(v, api.Node{Node: f[0], Address: strings.TrimPrefix(f[1], "index=")}, o.Index)
		case tableServices:
			o, err = ServiceOp(v, f[0], api.NodeService{ID: f[1], Service: f[2]}, o.Index)
		default:
			o, err = CheckOp(v, api.HealthCheck{Node: f[0], CheckID: f[1], Status: api.HealthPassing}, o.Index)
		}
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	return parseTxnOp(t, s)
}

func formatRows(t *testing.T, message string) string {
	t.Helper()
	res, err := DecodeTxnResult([]byte(message))
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for i := range res.Entries {
		switch v := CatalogEntry(&res.Entries[i]).(type) {
		case api.Node:
			fmt.Fprintf(&b, " [node %s %d %d]", v.Node, v.CreateIndex, v.ModifyIndex)
		case api.NodeService:
			fmt.Fprintf(&b, " [service %s %d %d]", v.ID, v.CreateIndex, v.ModifyIndex)
		case api.HealthCheck:
			fmt.Fprintf(&b, " [check %s %s %d %d]", v.CheckID, v.Status, v.CreateIndex, v.ModifyIndex)
		default:
			fmt.Fprintf(&b, " [key %s]", res.Entries[i].Key)
		}
	}
	for _, e := range res.Errors {
		fmt.Fprintf(&b, " %d: %s;", e.Op, e.What)
	}
	return b.String()
}

func formatCatalog(c Catalog) string {
	var b strings.Builder
	at := func(kind QueryKind, key string) uint64 { return c.Index(Query{Kind: kind, Key: key}) }
	fmt.Fprintf(&b, "nodes=%d services=%d checks=%d\n", at(QueryNodes, ""), at(QueryServices, ""), at(QueryChecks, ""))
	names := map[string]bool{}
	for _, n := range c.Nodes() {
		fmt.Fprintf(&b, "%s id=%s address=%s create=%d modify=%d; it and services=%d checks=%d\n", n.Node, n.ID, n.Address, n.CreateIndex, n.ModifyIndex,
			at(QueryNode, n.Node), at(QueryNodeChecks, n.Node))
		for _, s := range c.ServicesOf(n.Node) {
			fmt.Fprintf(&b, "  %s is %s %v create=%d modify=%d\n", s.ID, s.Service, s.Tags, s.CreateIndex, s.ModifyIndex)
			names[s.Service] = true
		}
		for _, h := range c.ChecksOf(n.Node) {
			fmt.Fprintf(&b, "  check %s %s of %q %q %v create=%d modify=%d\n", h.CheckID, h.Status, h.ServiceID, h.ServiceName, h.ServiceTags, h.CreateIndex, h.ModifyIndex)
		}
	}
	for _, name := range []string{"api", "db", "web", "x"} {
		fmt.Fprintf(&b, "service %s index=%d:", name, at(QueryService, name))
		for _, e := range c.Service(name) {
			fmt.Fprintf(&b, " %s/%s", e.Node.Node, e.Service.ID)
			for _, h := range e.Checks {
				fmt.Fprintf(&b, ",%s=%s", h.CheckID, h.Status)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// TestGoldenCatalog pins the formats of level 4.
func TestGoldenCatalog(t *testing.T) {
	batch := catalogBatch(t)
	golden(t, "batch.level4.golden", batch)
	m := New()
	if _, err := m.Apply(batch); err != nil {
		t.Fatal(err)
	}
	var snap bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&snap); err != nil {
		t.Fatal(err)
	}
	golden(t, "snapshot.level4.golden", snap.Bytes())
}

func catalogBatch(t testing.TB) []byte {
	t.Helper()
	add, err := Register(&api.CatalogRegistration{ID: "5e7a", Node: "N1", Address: "10.0.0.1", Datacenter: "dc1", NodeMeta: map[string]string{"rack": "3"},
		Service: &api.NodeService{ID: "web-1", Service: "web", Port: 80, Tags: []string{"v1"}},
		Checks:  []api.HealthCheck{{CheckID: "serfHealth", Status: "passing"}, {CheckID: "http", ServiceID: "web-1", Output: "<ok>"}}})
	if err != nil {
		t.Fatal(err)
	}
	gone, err := Deregister(&api.CatalogDeregistration{Node: "n1", CheckID: "http"})
	if err != nil {
		t.Fatal(err)
	}
	get, err := CheckOp(VerbGetCheck, api.HealthCheck{Node: "n1", CheckID: "serfHealth"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return AppendBatch(nil, Command{Op: OpLevel, Index: 4}, add, gone,
		Command{ID: ID{Origin: 1, Seq: 1, Floor: 1}, Op: OpCatalog, Value: AppendTxn(nil, []TxnOp{{Verb: VerbSet, Key: "k"}, get})})
}

// TestCatalogRefuses checks that invalid registrations are rejected before they reach the log.
func TestCatalogRefuses(t *testing.T) {
	long := strings.Repeat("x", MaxKeyBytes/2)
	for name, r := range map[string]api.CatalogRegistration{
		"no node":                {Address: "a"},
		"a name with a zero":     {Node: "a\x00b"},
		"a long name":            {Node: long},
		"a service without name": {Node: "a", Service: &api.NodeService{ID: "x"}},
		"an unknown status":      {Node: "a", Check: &api.HealthCheck{CheckID: "c", Status: "fine"}},
		"a check without name":   {Node: "a", Check: &api.HealthCheck{Status: "passing"}},
		"another node's check":   {Node: "a", Check: &api.HealthCheck{Node: "b", CheckID: "c"}},
		"a long output":          {Node: "a", Check: &api.HealthCheck{CheckID: "c", Output: strings.Repeat("x", maxCatalogBytes)}},
		"too many checks":        {Node: "a", Checks: make([]api.HealthCheck, MaxTxnOps)},
	} {
		if _, err := Register(&r); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// BenchmarkCatalogRegister measures a registration in a catalog of 10,000 services. It must not scan the other
// services.
func BenchmarkCatalogRegister(b *testing.B) {
	m := New()
	for i := range 10000 {
		apply(b, m, benchService(b, i, "passing"))
	}
	b.ResetTimer()
	begun := time.Now()
	for i := range b.N {
		apply(b, m, benchService(b, i%10000, []string{"warning", "critical", "passing"}[i/10000%3]))
	}
	b.ReportMetric(float64(b.N)/time.Since(begun).Seconds(), "registers/s")
}

func benchService(b *testing.B, i int, status string) Command {
	b.Helper()
	id := fmt.Sprintf("svc-%05d", i)
	c, err := Register(&api.CatalogRegistration{Node: fmt.Sprintf("node-%03d", i%100), Address: "10.0.0.1",
		Service: &api.NodeService{ID: id, Service: id, Port: 80}, Check: &api.HealthCheck{CheckID: "c-" + id, Status: status, ServiceID: id}})
	if err != nil {
		b.Fatal(err)
	}
	return c
}
