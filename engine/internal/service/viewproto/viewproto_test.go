// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func register(tb testing.TB, m *kv.StateMachine, node int, status string) {
	tb.Helper()
	cmd, err := kv.Register(&api.CatalogRegistration{
		Node: fmt.Sprint("Node-", node), Address: "192.0.2.1", NodeMeta: map[string]string{"rack": fmt.Sprint(node % 3)},
		Service: &api.NodeService{Service: "Web", Tags: []string{fmt.Sprint("V", node%2)}},
		Check:   &api.HealthCheck{CheckID: "alive", ServiceID: "Web", Status: status},
	})
	apply(tb, m, &cmd, err)
}

func apply(tb testing.TB, m *kv.StateMachine, cmd *kv.Command, err error) {
	tb.Helper()
	if err == nil {
		_, err = m.Apply(kv.AppendBatch(nil, *cmd))
	}
	if err != nil {
		tb.Fatal(err)
	}
}

func listOf(m *kv.StateMachine) *List {
	var items []sorted.Entry[*Item]
	for _, i := range m.Catalog().Instances("web", nil, nil) {
		items = append(items, sorted.Entry[*Item]{Key: i.Key, Value: NewItem(&i)})
	}
	return Empty.Next(Empty.Items.With(items))
}

func entries(all []kv.Instance) (decoded []api.ServiceEntry) {
	for i := range all {
		decoded = append(decoded, all[i].Entry())
	}
	return decoded
}

// A copy that receives only deltas decodes and selects as the catalog does.
func TestDeltasReproduceTheCatalog(t *testing.T) {
	random, m := rand.New(rand.NewPCG(1, 2)), kv.New()
	sent, copied := Empty, Empty
	for range 60 {
		for range random.IntN(12) {
			if node := random.IntN(20); random.IntN(4) == 0 {
				cmd, err := kv.Deregister(&api.CatalogDeregistration{Node: fmt.Sprint("node-", node)})
				apply(t, m, &cmd, err)
			} else {
				register(t, m, node, []string{api.HealthPassing, api.HealthWarning, api.HealthCritical}[random.IntN(3)])
			}
		}
		next := listOf(m)
		var err error
		if copied, err = Apply(copied, Diff(sent, next)); err != nil || copied.Digest != next.Digest {
			t.Fatalf("the copy differs: %v", err)
		}
		sent = next
		meta, tags := [][]string{nil, {"rack:1"}, {"rack"}}[random.IntN(3)], [][]string{nil, {"v1"}}[random.IntN(2)]
		if diff := cmp.Diff(entries(m.Catalog().Instances("web", meta, tags)), entries(kv.SelectInstances(copied.Instances(), meta, tags))); diff != "" {
			t.Fatal(diff)
		}
	}
}

func TestDeltaFollowsTheChange(t *testing.T) {
	m := kv.New()
	for node := range 300 {
		register(t, m, node, api.HealthPassing)
	}
	before := listOf(m)
	register(t, m, 150, api.HealthCritical)
	delta := Diff(before, listOf(m))
	if whole := Diff(Empty, before); len(delta) > 100 || len(whole) > before.Bytes/5 {
		t.Errorf("a change has %d bytes, and %d bytes of instances have %d", len(delta), before.Bytes, len(whole))
	}
	after, err := Apply(before, delta)
	if err != nil || after.Items.Values()[0] != before.Items.Values()[0] {
		t.Errorf("unchanged items are not shared: %v", err)
	}
	released := sha256.New()
	for _, item := range after.Items.All() {
		released.Write(item.digest[:])
	}
	if after.Digest != Digest(released.Sum(nil)) {
		t.Error("the digest is not the one that the previous release computes")
	}
	if _, err := Apply(Empty, delta); !errors.Is(err, ErrMalformed) {
		t.Errorf("a delta for another list: %v", err)
	}
}

func encode[T any](write func(*bufio.Writer, *T), message *T) []byte {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	write(w, message)
	_ = w.Flush()
	return b.Bytes()
}

func reader(b []byte) *bufio.Reader { return bufio.NewReader(bytes.NewReader(b)) }

var (
	someRequest = Request{Op: Subscribe, ID: 300, Topic: NewTopic(Service, "Web"), Secret: "s", Have: Digest{15: 7}}
	someUpdate  = Update{
		Position: Position{1, 2}, Pong: 3, Confirmed: 4, KnownLeader: true, LastContact: 5 * time.Millisecond,
		Changes: []Change{{Stream: 6, Index: 7, Digest: Digest{0: 8}, Delta: []byte{formatPlain}}},
		Grants:  []Grant{{Subscription: 9, Stream: 6, Policy: PolicyDeny, Hidden: true, Expires: 10}}, Ended: []uint64{11}, Closed: []uint64{12},
	}
)

// Nodes of different releases exchange these bytes.
func TestWireFormat(t *testing.T) {
	// The key k, a node with the indexes 2 and 3, no service, and one critical check.
	instance := "\x01k" + "\x02\x03\x0d\x00" + `{"Node":"n"}` + "\x00\x00\x00" + "\x01" + "\x04\x05\x04\x00\x02{}"
	delta := append([]byte{formatPlain, byte(len(instance)<<2|stepInsert) | 0x80, byte(len(instance) >> 5)}, instance...)
	if l, err := Apply(Empty, delta); err != nil {
		t.Error(err)
	} else if i := l.Items.Values()[0]; i.Node.Name() != "n" || i.Node.Node().ModifyIndex != 3 || i.Checks[0].Status() != api.HealthCritical || NewItem(&i.Instance).digest != i.digest {
		t.Errorf("%+v", i.Entry())
	}
	for _, tc := range []struct {
		got  []byte
		want string
	}{
		{encode(WriteRequest, &someRequest), "01ac020103776562017300000000000000000000000000000007"},
		{encode(WriteUpdate, &someUpdate), "010203040305" + "010607080000000000000000000000000000000100" + "01090602010a" + "010b" + "010c" + "00000000"},
	} {
		if got := fmt.Sprintf("%x", tc.got); got != tc.want {
			t.Errorf("got  %s\nwant %s", got, tc.want)
		}
	}
	if r, err := ReadRequest(reader(encode(WriteRequest, &someRequest))); err != nil || r != someRequest {
		t.Errorf("%+v, %v", r, err)
	}
	whole := encode(WriteUpdate, &someUpdate)
	if u, err := ReadUpdate(reader(whole)); err != nil || !cmp.Equal(u, &someUpdate) {
		t.Errorf("%+v, %v", u, err)
	}
	for n := range whole {
		if _, err := ReadUpdate(reader(whole[:n])); err == nil {
			t.Errorf("%d of %d bytes are accepted", n, len(whole))
		}
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(encode(WriteRequest, &someRequest))
	f.Add(encode(WriteUpdate, &someUpdate))
	f.Add(encode(WriteUpdate, &someKeyUpdate))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := ReadRequest(reader(b)); err == nil {
			if again, err := ReadRequest(reader(encode(WriteRequest, &r))); err != nil || again != r {
				t.Errorf("%+v became %+v: %v", r, again, err)
			}
		}
		if u, err := ReadUpdate(reader(b)); err == nil {
			if again, err := ReadUpdate(reader(encode(WriteUpdate, u))); err != nil || !cmp.Equal(u, again) {
				t.Errorf("%+v became %+v: %v", u, again, err)
			}
		}
	})
}

func FuzzApply(f *testing.F) {
	m := kv.New()
	for node := range 3 {
		register(f, m, node, api.HealthPassing)
	}
	from := listOf(m)
	register(f, m, 1, api.HealthCritical)
	f.Add(Diff(from, listOf(m)))
	register(f, m, 7, api.HealthWarning)
	f.Add(Diff(from, listOf(m)))
	f.Add(Diff(Empty, listOf(m)))
	f.Add(Diff(Empty, Empty.Next(Empty.Items.With([]sorted.Entry[*Item]{{Key: "q", Value: NewDefinition("q", []byte("{}"))}}))))
	f.Fuzz(func(t *testing.T, delta []byte) {
		to, err := Apply(from, delta)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Error(err)
			}
			return
		}
		entries(kv.SelectInstances(to.Instances(), []string{"rack:1"}, []string{"v1"}))
		entries(to.Instances())
		if again, err := Apply(from, Diff(from, to)); err != nil || again.Digest != to.Digest {
			t.Errorf("the list cannot be sent again: %v", err)
		}
	})
}

func TestUpgrade(t *testing.T) {
	for status, refused := range map[int]bool{
		http.StatusSwitchingProtocols: false, http.StatusNotFound: false, StatusRefused: true, http.StatusServiceUnavailable: false, http.StatusOK: false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if status != http.StatusSwitchingProtocols || !Requested(r) {
				w.WriteHeader(status)
			} else if conn, err := Accept(w); err == nil {
				defer conn.Close()
				_, _ = io.CopyN(conn, conn, 1)
			}
		}))
		conn, err := Dial(t.Context(), server.Client().Transport, server.Listener.Addr().String())
		if (err == nil) != (status == http.StatusSwitchingProtocols) || errors.Is(err, ErrRefused) != refused {
			t.Errorf("status %d: %v", status, err)
		}
		if err == nil {
			_, _ = conn.Write([]byte("x"))
			if echo, err := io.ReadAll(conn); err != nil || string(echo) != "x" {
				t.Errorf("the connection returned %q: %v", echo, err)
			}
			_ = conn.Close()
		}
		server.Close()
	}
}
