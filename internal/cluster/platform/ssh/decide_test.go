// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
)

var (
	one = agentapi.Cluster{Name: "one", ID: "id-1"}
	two = agentapi.Cluster{Name: "two", ID: "id-2"}
)

// said parses an inspection result: "-" is an unclaimed machine, "?" an unreachable one, and CLUSTER/NODE a claimed
// one. The suffix ! marks a destroy in progress, and * a claim that is only in the agent's spec.
func said(text string) answer {
	switch text {
	case "-":
		return answer{}
	case "?":
		return answer{err: sshhost.ErrUnreachable}
	}
	text, destroying := strings.CutSuffix(text, "!")
	text, lost := strings.CutSuffix(text, "*")
	name, node, _ := strings.Cut(text, "/")
	if lost {
		return answer{inspection: inspection{address: "m", spec: &claim{Cluster: map[string]agentapi.Cluster{"one": one, "two": two}[name], Node: node}}}
	}
	return answer{inspection: inspection{address: "m", record: &record{Cluster: map[string]agentapi.Cluster{"one": one, "two": two}[name], Node: node, Destroying: destroying}}}
}

func all(a, b, c string) answers { return answers{"a": said(a), "b": said(b), "c": said(c)} }

// TestOwningCluster checks which cluster the machines are attributed to. In the rows with "?", an unreachable machine must not
// cause an apply to create a second cluster.
func TestOwningCluster(t *testing.T) {
	for _, tc := range []struct {
		a, b, c string
		want    agentapi.Cluster
		ok      bool
		err     error
		words   []string
	}{
		{a: "-", b: "-", c: "-"},
		{a: "one/a", b: "one/b", c: "one/c", want: one, ok: true},
		{a: "one/a", b: "-", c: "-", want: one, ok: true},
		{a: "-", b: "-", c: "one/c", want: one, ok: true},
		{a: "?", b: "one/b", c: "one/c", want: one, ok: true},
		{a: "?", b: "?", c: "one/c", want: one, ok: true},
		{a: "?", b: "-", c: "one/c", want: one, ok: true},
		{a: "?", b: "-", c: "-", err: errOwnerUnknown, words: []string{"node a"}},
		{a: "?", b: "?", c: "?", err: errOwnerUnknown, words: []string{"node a", "node b", "node c"}},
		{a: "one/a", b: "two/b", c: "-", err: errDisagree, words: []string{"node a to one (id-1)", "node b to two (id-2)"}},
		{a: "one/b", b: "one/a", c: "one/c", err: errOtherNode, words: []string{"node a: ", "it is node b"}},
		{a: "one/a!", b: "one/b!", c: "one/c!", want: one},
		{a: "-", b: "one/b!", c: "-", want: one},
		{a: "one/a", b: "one/b!", c: "one/c", want: one}, // a was not reached by the destroy
		{a: "?", b: "one/b!", c: "?", want: one},
		{a: "one/a*", b: "-", c: "-", want: one, ok: true},     // its record was lost
		{a: "one/a", b: "two/x!", c: "-", want: one, ok: true}, // b is left over from another, partially destroyed cluster
	} {
		t.Run(fmt.Sprint(tc.a, " ", tc.b, " ", tc.c), func(t *testing.T) {
			got, ok, err := all(tc.a, tc.b, tc.c).owningCluster()
			if tc.err != nil {
				wantError(t, err, tc.err, tc.words...)
			} else if err != nil {
				t.Fatal(err)
			}
			if got != tc.want || ok != tc.ok {
				t.Errorf("got %v, %v", got, ok)
			}
		})
	}
}

func TestCheckUsableAs(t *testing.T) {
	own := inspection{spec: &claim{Cluster: one, Node: "a"}}
	for _, tc := range []struct {
		name       string
		inspection inspection
		ending     []string
		known      bool // the node holds data
		want       error
	}{
		{name: "free", inspection: inspection{}},
		{name: "its own", inspection: said("one/a").inspection},
		{name: "another node", inspection: said("one/b").inspection, want: errOtherNode},
		{name: "another cluster", inspection: said("two/a").inspection, want: errOther},
		{name: "another cluster being destroyed", inspection: said("two/a!").inspection, ending: []string{"id-2"}},
		{name: "not marked, but its cluster is being destroyed", inspection: said("two/a").inspection, ending: []string{"id-2"}},
		{name: "half destroyed itself", inspection: said("one/a!").inspection, ending: []string{"id-1"}, want: errDestroying},
		{name: "its own agent without a record", inspection: own},
		{name: "another's agent without a record", inspection: inspection{spec: &claim{Cluster: two, Node: "a"}}, want: errOther},
		{name: "free, but the node holds data", inspection: inspection{}, known: true, want: errBlank},
		{name: "the node that holds data", inspection: said("one/a").inspection, known: true},
		{name: "that node without its record", inspection: own, known: true},
		{name: "a cluster being destroyed, but the node holds data", inspection: said("two/a!").inspection, ending: []string{"id-2"}, known: true, want: errBlank},
		{name: "same id, other name", inspection: inspection{record: &record{Cluster: agentapi.Cluster{Name: "x", ID: "id-1"}, Node: "a"}}, want: errOther},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if err := tc.inspection.checkUsableAs(one, platform.Node{Name: "a", Known: tc.known}, tc.ending); !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}

// Clones share a machine ID, and containers share their host's boot ID.
func TestTwice(t *testing.T) {
	machine := func(id, boot string) answer { return answer{inspection: inspection{machine: id, boot: boot}} }
	for _, tc := range []struct {
		name string
		a, b answer
		want int
	}{
		{"two machines", machine("m1", "b1"), machine("m2", "b2"), 0},
		{"clones", machine("m1", "b1"), machine("m1", "b2"), 0},
		{"containers", machine("m1", "b1"), machine("m2", "b1"), 0},
		{"one machine", machine("m1", "b1"), machine("m1", "b1"), 1},
		{"nothing is known", machine("", "b1"), machine("", "b1"), 0},
	} {
		if got := (answers{"a": tc.a, "b": tc.b}).sharedMachines(); len(got) != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

func TestDecodeRecordRefuses(t *testing.T) {
	good := `{"format":"holdfast-node","version":1,"cluster":{"name":"n","id":"i"},"node":"a","stores":[],"side_disk":{"match":{},"filesystem":"ext4","mount":"/m"}}`
	if _, err := decodeRecord([]byte(good)); err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{
		"{":                               "",
		"holdfast-node":                   "holdfast-local-cluster",
		`"version":1`:                     `"version":7`,
		`"name":"n"`:                      `"name":""`,
		`"id":"i"`:                        `"id":""`,
		`"node":"a"`:                      `"node":"../a"`,
		`"stores":[]`:                     `"stores":[],"more":1`,
		`"cluster":{"name":"n","id":"i"}`: `"cluster":7`,
	} {
		_, err := decodeRecord([]byte(strings.Replace(good, from, to, 1)))
		if !errors.Is(err, errRecord) && !errors.Is(err, errNewer) {
			t.Errorf("%s: %v", to, err)
		}
	}
}

func TestRecordOfLocalSSD(t *testing.T) {
	c := platform.Cluster{Name: "n", ID: "i", Stores: []platform.Disk{{FileSystem: "ext4"}}, SideDisk: platform.Disk{FileSystem: "ext4"}}
	for _, local := range []bool{false, true} {
		r := recordFor(c, platform.Node{Name: "a", Stores: []platform.Device{{LocalSSD: local}}}, nil)
		b, err := r.encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeRecord(b); err != nil || got.Stores[0].LocalSSD != local {
			t.Errorf("local SSD %t: %+v %v", local, got, err)
		}
	}
}

func TestParseLook(t *testing.T) {
	b64 := base64.StdEncoding.EncodeToString
	spec := b64([]byte(`{"format":1,"spec":{"cluster":{"name":"two","id":"id-2"},"node":"x","stores":[],"servers":[{"name":"x","voter":true},{"name":"y"}]}}`))
	got, err := parseLook("m", []byte("Welcome!\nholdfast: machine=0123\nholdfast: boot=b-1\nholdfast: pki=yes\nholdfast: binary=yes\nholdfast: spec="+spec+
		"\nholdfast: addresses=1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever 2: e0    inet 192.0.2.7/24 brd 192.0.2.255 2: e0    inet6 fe80::1/64 scope link inet\nholdfast: complete=yes\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := inspection{address: "m", machine: "0123", boot: "b-1", pki: true, binary: true, spec: &claim{Cluster: two, Node: "x"}, servers: []string{"x", "y"},
		addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("fe80::1")}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(inspection{}), cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Error(diff)
	}
	for _, bad := range []string{"", "holdfast: machine=1", "holdfast: record=!\nholdfast: complete=yes", "holdfast: spec=!\nholdfast: complete=yes"} {
		if _, err := parseLook("m", []byte(bad)); !errors.Is(err, sshhost.ErrAnswer) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if _, err := parseLook("m", []byte("holdfast: spec="+b64([]byte("["))+"\nholdfast: complete=yes")); err == nil {
		t.Error("a corrupt spec was accepted")
	}
}

// The required systemd version matches the one that the units need.
func TestSystemdIsTheUnits(t *testing.T) {
	if got := sshhost.DefaultRequirements("amd64").Systemd; got != units.MinSystemd {
		t.Errorf("systemd %d is required, but the units need %d", got, units.MinSystemd)
	}
}

// A replacement machine never formats the disks of an existing node, in its first run or a later one. A node's first
// machine may finish the formatting that its first run left undone.
func TestMade(t *testing.T) {
	c := platform.Cluster{Name: one.Name, ID: one.ID, Stores: []platform.Disk{{FileSystem: "ext4"}}}
	first := recordFor(c, platform.Node{Name: "a"}, nil)
	in := recordFor(c, platform.Node{Name: "a", Known: true}, nil)
	for _, tc := range []struct {
		name string
		got  *record
		want bool
	}{
		{"the first machine", first, false},
		{"the first machine again", recordFor(c, platform.Node{Name: "a", Known: true}, first), false},
		{"a replacement machine", in, true},
		{"the replacement machine again", recordFor(c, platform.Node{Name: "a", Known: true}, in), true},
	} {
		if data, side := tc.got.Stores[0].Made, tc.got.SideDisk.Made; data != tc.want || side != tc.want {
			t.Errorf("%s: made %t and %t, want %t", tc.name, data, side, tc.want)
		}
	}
}

// A client's machine has no disks.
func TestRecordOfClient(t *testing.T) {
	c := platform.Cluster{Name: "orders", ID: "x", Stores: []platform.Disk{{SizeBytes: 1, FileSystem: "ext4"}}, SideDisk: platform.Disk{SizeBytes: 1, FileSystem: "ext4"}}
	b, err := recordFor(c, platform.Node{Name: "d", Client: true}, nil).encode()
	if err != nil {
		t.Fatal(err)
	}
	r, err := decodeRecord(b)
	if err != nil || r.Version != recordVersion {
		t.Fatalf("%s is %+v, %v", b, r, err)
	}
	if m := r.machine("10.0.0.4"); len(m.Stores) > 0 || m.SideDisk.Disk != nil {
		t.Errorf("it has the disks %+v", m)
	}
}

// TestLoss checks that a total loss is reported only if every machine responds and none may hold a store.
func TestLoss(t *testing.T) {
	client := func(text string) answer {
		a := said(text)
		a.record.Client = true
		return a
	}
	for name, tc := range map[string]struct {
		third answer
		want  *platform.Loss
	}{
		"blank":                     {said("-"), &platform.Loss{}},
		"a client":                  {client("one/c"), &platform.Loss{Clients: []string{"c"}}},
		"unreachable":               {said("?"), nil},
		"a server":                  {said("one/c"), nil},
		"a server without a record": {said("one/c*"), nil},
		"reinstalled with its disk": {answer{inspection: inspection{disk: &claim{one, "c"}}}, nil},
		"another cluster's client":  {client("two/c"), nil},
	} {
		if d := cmp.Diff(tc.want, answers{"a": said("-"), "b": said("-"), "c": tc.third}.loss(one.ID)); d != "" {
			t.Errorf("%s (-want +got): %s", name, d)
		}
	}
}

// TestClientOfLostServers checks that the servers in a client's spec count as holding data, so that blank machines cannot
// take their place, except during a rebuild.
func TestClientOfLostServers(t *testing.T) {
	a := said("one/c")
	a.record.Client, a.record.Ownership, a.spec, a.servers = true, &platform.Ownership{OwnerID: "w"}, &claim{one, "c"}, []string{"a"}
	if got := (answers{"c": a}).servers(one); len(got) != 1 {
		t.Errorf("servers that hold data: %v, want a", got)
	}
	a.record.Ownership = new(platform.RebuildOwnership("w", a.record.Ownership))
	if got := (answers{"c": a}).servers(one); len(got) != 0 {
		t.Errorf("servers that hold data during a rebuild: %v", got)
	}
}
