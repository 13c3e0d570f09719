// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"errors"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

func TestAllowFloor(t *testing.T) {
	const floor = formatlevel.Floor
	servers := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "n", Suffrage: raft.Nonvoter}}
	for name, tc := range map[string]struct {
		levels        map[string]uint64
		allows, older bool
	}{
		"all respond":                  {levels: map[string]uint64{"a": floor, "b": floor, "c": floor + 1, "n": floor}, allows: true},
		"one voter is down":            {levels: map[string]uint64{"a": floor, "b": floor}, allows: true},
		"the silent voters may be old": {levels: map[string]uint64{"a": floor, "n": floor}},
		"a voter is too old":           {levels: map[string]uint64{"a": floor, "b": floor, "c": floor - 1}, older: true},
		"a non-voter is too old":       {levels: map[string]uint64{"a": floor, "b": floor, "c": floor, "n": 1}, older: true},
	} {
		if err := allowFloor(servers, tc.levels); (err == nil) != tc.allows || errors.Is(err, ErrOlderServer) != tc.older {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRefuseOlderGreeted(t *testing.T) {
	const floor = formatlevel.Floor
	stray := greeting{server: contract.Server{Name: "a"}, helloResponse: helloResponse{hello: hello{Level: floor - 1}}}
	for name, tc := range map[string]struct {
		active uint64
		want   error
	}{
		"no leader":                {0, ErrOlderServer},
		"a leader below the floor": {floor - 1, ErrOlderServer},
		"a leader at the floor":    {floor, nil},
	} {
		other := greeting{server: contract.Server{Name: "b"}, helloResponse: helloResponse{hello: hello{Level: floor}, ActiveLevel: tc.active}}
		if err := refuseOlderGreeted([]greeting{stray, other}); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func TestCheckOthers(t *testing.T) {
	supports := func(level uint64) func(net.Conn, string) {
		return func(conn net.Conn, _ string) {
			defer func() { _ = conn.Close() }()
			if peernet.ReadMessage(conn, new(hello)) == nil {
				_ = peernet.WriteMessage(conn, &helloResponse{hello: hello{Level: level}}) // the caller reports a failure
			}
		}
	}
	hangsUp := func(conn net.Conn, _ string) { _ = conn.Close() }
	for name, tc := range map[string]struct {
		cluster string
		kind    peernet.Kind
		serve   func(net.Conn, string)
		want    error
	}{
		"the previous release":      {"ours", peernet.KindHello, supports(formatlevel.Floor), nil},
		"an older release":          {"ours", peernet.KindHello, supports(formatlevel.Floor - 1), ErrOlderServer},
		"a release without hellos":  {"ours", peernet.KindForward, hangsUp, ErrOlderServer},
		"a server that is starting": {"ours", peernet.KindPing, hangsUp, nil},
		"an older neighbour":        {"another", peernet.KindHello, supports(formatlevel.Floor - 1), nil},
	} {
		t.Run(name, func(t *testing.T) {
			other := peernet.NewMux(peernet.Options{ClusterID: tc.cluster, Node: "a", Network: peernet.TCP{}, Logger: hclog.NewNullLogger()})
			if err := other.Listen("127.0.0.1:0"); err != nil {
				t.Fatal(err)
			}
			defer other.Close()
			other.Handle(peernet.Route{Kind: tc.kind, Partition: "default"}, "a", tc.serve)
			other.Serve()

			own := peernet.NewMux(peernet.Options{ClusterID: "ours", Node: "b", Network: peernet.TCP{}, Logger: hclog.NewNullLogger()})
			defer own.Close()
			servers := []contract.Server{{Name: "a", Address: other.Addr().String()}, {Name: "b"}}
			if err := CheckOthers(t.Context(), own.Endpoint("default"), servers[1], servers); !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}
