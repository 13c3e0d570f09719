// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestStories runs the scripts in testdata/story. "apply" puts all its lines into one log entry, so that scripts can
// test commands that share an entry:
//
//	put K V [flags=N] | cas K V index=N | delete K | delete-cas K index=N |
//	delete-tree PREFIX | settings NAME=VALUE… (VALUE null resets) | barrier |
//	session ID [node=N] [delay=10s] [delete=yes] [checks=ID,…] | end-session ID | lock K V session=ID | unlock K V session=ID |
//	txn VERB[,K[,V]][,index=N][,session=ID] …
//
// Each command takes an optional id=ORIGIN/SEQ/FLOOR. -rewrite updates the expected output; review the changes before
// you commit them.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/story", func(t *testing.T, path string) {
		m := New()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "apply":
				var cmds []Command
				for line := range strings.Lines(d.Input) {
					cmds = append(cmds, parseCommand(t, line))
				}
				results, err := m.Apply(AppendBatch(nil, cmds...))
				if err != nil {
					return err.Error()
				}
				var b strings.Builder
				for i, r := range results {
					fmt.Fprintf(&b, "%v: index=%d ok=%v", cmds[i].Op, r.Index, r.OK)
					if cmds[i].Op == OpTxn {
						b.WriteString(formatTxn(t, r.Message))
					}
					if r.Code != CodeOK {
						fmt.Fprintf(&b, " code=%d %s", r.Code, r.Message)
					}
					b.WriteByte('\n')
				}
				for _, e := range m.TakeEnded() {
					fmt.Fprintf(&b, "not to be locked for %v: %s\n", e.Delay, bytes.Join(e.Keys, []byte(" ")))
				}
				return b.String()
			case "sessions":
				return formatAnswer(m.Read(Query{Kind: QuerySessions}))
			case "read-txn":
				a := m.Read(Query{Kind: QueryTxn, Key: string(parseCommand(t, "txn "+d.Input).Value)})
				return fmt.Sprintf("found=%v%s", a.Found, formatTxn(t, string(a.Entries[0].Value)))
			case "apply-bytes":
				_, err := m.Apply([]byte(strings.TrimSpace(d.Input)))
				return fmt.Sprintf("%v\n", err)
			case "get", "list", "keys":
				q := Query{Kind: map[string]QueryKind{"get": QueryGet, "list": QueryList, "keys": QueryKeys}[d.Cmd]}
				d.MaybeScanArgs(t, "key", &q.Key)
				d.MaybeScanArgs(t, "sep", &q.Separator)
				return formatAnswer(m.Read(q))
			case "state":
				return fmt.Sprintf("index=%d keys=%d origins=%d err=%v\n", m.Index(), m.Keys(), len(m.dedup.origins), m.Err())
			case "settings":
				s := m.Settings()
				var b strings.Builder
				fmt.Fprintf(&b, "index=%d\n", s.Index)
				effective := s.Effective(DefaultSettings(d.HasArg("failover")))
				for _, name := range slices.Sorted(maps.Keys(effective)) {
					_, set := s.Set[name]
					fmt.Fprintf(&b, "%s = %s set=%v\n", name, effective[name], set)
				}
				return b.String()
			case "restart":
				m = throughSnapshot(t, m)
				return ""
			}
			t.Fatalf("unknown command %q", d.Cmd)
			return ""
		})
	})
}

func formatAnswer(a Answer) string {
	var b strings.Builder
	fmt.Fprintf(&b, "found=%v index=%d\n", a.Found, a.Index)
	for _, e := range a.Entries {
		formatEntry(&b, e)
	}
	for _, k := range a.Keys {
		b.WriteString(k + "\n")
	}
	return b.String()
}

func formatEntry(b *strings.Builder, e Entry) {
	if s, err := SessionOf(&e); err == nil && len(e.Value) > 0 {
		fmt.Fprintf(b, "%s node=%s delay=%v delete=%v create=%d modify=%d\n", s.ID, s.Node, s.LockDelay, s.Delete, s.CreateIndex, s.ModifyIndex)
		return
	}
	fmt.Fprintf(b, "%s=%s flags=%d create=%d modify=%d", e.Key, e.Value, e.Flags, e.CreateIndex, e.ModifyIndex)
	if e.LockIndex > 0 {
		fmt.Fprintf(b, " lock=%d session=%s", e.LockIndex, e.Session)
	}
	b.WriteByte('\n')
}

func formatTxn(t *testing.T, message string) string {
	t.Helper()
	res, err := DecodeTxnResult([]byte(message))
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteByte('\n')
	for _, e := range res.Entries {
		b.WriteString("  ")
		formatEntry(&b, e)
	}
	for _, e := range res.Errors {
		fmt.Fprintf(&b, "  operation %d: %s\n", e.Op, e.What)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// parseTxnOp parses VERB[,K[,V]][,index=N][,session=ID].
func parseTxnOp(t *testing.T, s string) TxnOp {
	t.Helper()
	fields := strings.Split(s, ",")
	o := TxnOp{Verb: VerbOf(fields[0])}
	if o.Verb == 0 {
		t.Fatalf("unknown verb %q", fields[0])
	}
	var plain []string
	for _, f := range fields[1:] {
		switch name, v, _ := strings.Cut(f, "="); name {
		case "index":
			n, err := strconv.ParseUint(v, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			o.Index = n
		case "session":
			o.Session = v
		default:
			plain = append(plain, f)
		}
	}
	if len(plain) > 0 {
		o.Key = plain[0]
	}
	if len(plain) > 1 {
		o.Value = []byte(plain[1])
	}
	return o
}

func parseCommand(t *testing.T, line string) Command {
	t.Helper()
	fields := strings.Fields(line)
	c := Command{}
	for op := OpPut; op <= maxOp; op++ {
		if op.String() == fields[0] {
			c.Op = op
		}
	}
	number := func(s string) uint64 {
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return n
	}
	var plain []string
	session := Session{}
	for _, f := range fields[1:] {
		name, v, named := strings.Cut(f, "=")
		switch {
		case c.Op == OpTxn:
			c.Value = AppendTxn(c.Value, []TxnOp{parseTxnOp(t, f)})
		case named && name == "session":
			c.Session = v
		case named && name == "node":
			session.Node = v
		case named && name == "checks":
			session.NodeChecks = strings.Split(v, ",")
		case named && name == "delete":
			session.Delete = true
		case named && name == "delay":
			d, err := time.ParseDuration(v)
			if err != nil {
				t.Fatal(err)
			}
			session.LockDelay = d
		case named && name == "flags":
			c.Flags = number(v)
		case named && name == "index":
			c.Index = number(v)
		case named && name == "id":
			p := strings.Split(v, "/")
			c.ID = ID{Origin: number(p[0]), Seq: number(p[1]), Floor: number(p[2])}
		case named && c.Op == OpSettings:
			if c.Settings == nil {
				c.Settings = map[string]*string{}
			}
			c.Settings[name] = nil
			if v != "null" {
				c.Settings[name] = &v
			}
		default:
			plain = append(plain, f)
		}
	}
	if len(plain) > 0 {
		c.Key = plain[0]
	}
	if len(plain) > 1 {
		c.Value = []byte(plain[1])
	}
	if session.ID = c.Key; c.Op == OpSession {
		return NewSession(&session)
	}
	return c
}
