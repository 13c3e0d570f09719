// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// A server that does not support formatlevel.Floor stops at the entry that raises the level. This server therefore refuses to run
// beside one: before it opens data below the floor, while it looks for a log to join, and again before the raise.

// ErrOlderServer means that another server runs a release with which this one does not work.
var ErrOlderServer = errors.New("another server is too old")

// refuseOlder returns ErrOlderServer if a server is known to lack the floor. levels has the latest level that each one supports,
// or 0 if it does not respond.
func refuseOlder(levels map[string]uint64) error {
	older := slices.DeleteFunc(slices.Sorted(maps.Keys(levels)), func(name string) bool {
		return levels[name] == 0 || levels[name] >= formatlevel.Floor
	})
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("%w: a release before %v runs on %s. Start the former binary here, and upgrade all servers to %[2]v first. "+
		"Or stop all servers, and start each with this binary", ErrOlderServer, build.Previous, strings.Join(older, ", "))
}

// CheckOthers returns ErrOlderServer if one of the other servers responds, and is too old. It needs no log, and changes nothing.
func CheckOthers(ctx context.Context, endpoint *peernet.Endpoint, self contract.Server, servers []contract.Server) error {
	h := hello{Level: kv.LatestLevel(), Node: self.Name, ID: self.Name, Address: self.Address}
	levels := map[string]uint64{}
	var mu sync.Mutex // guards levels
	var wg sync.WaitGroup
	for _, s := range servers {
		if s.Name == self.Name {
			continue
		}
		wg.Go(func() {
			level := supportedLevel(ctx, endpoint, peernet.Peer{ID: s.Name, Addr: s.Address}, &h)
			mu.Lock()
			defer mu.Unlock()
			levels[s.Name] = level
		})
	}
	wg.Wait()
	return refuseOlder(levels)
}

// supportedLevel returns the latest level that a server supports, or 0 if that is unknown.
func supportedLevel(ctx context.Context, endpoint *peernet.Endpoint, to peernet.Peer, h *hello) uint64 {
	var response helloResponse
	err := endpoint.Exchange(ctx, to, h, &response)
	if errors.Is(err, peernet.ErrRejected) {
		// Release 0.1.0 has no hellos. A later one rejects them only until it starts, which precedes forwarded calls.
		conn, refused := endpoint.Dial(ctx, to, peernet.KindForward)
		if refused != nil {
			return 0
		}
		_ = conn.Close() // nothing was sent
		if err = endpoint.Exchange(ctx, to, h, &response); errors.Is(err, peernet.ErrRejected) {
			return formatlevel.V1
		}
	}
	if err != nil {
		return 0
	}
	return response.Level
}

// AllowFloor implements replica.Peers. It stops this server if another is too old.
func (m *Manager) AllowFloor(ctx context.Context) error {
	err := allowFloor(m.r.Raft().Servers(), m.levels(ctx).Servers)
	if errors.Is(err, ErrOlderServer) {
		m.r.Fail(err)
	}
	return err
}

// allowFloor returns nil if the level may rise to the floor. A server that is down does not prevent that, unless the others
// could not continue without it.
func allowFloor(servers []raft.Server, levels map[string]uint64) error {
	if err := refuseOlder(levels); err != nil {
		return err
	}
	var voters, supporting []string
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, string(s.ID))
		}
		if levels[string(s.ID)] > 0 {
			supporting = append(supporting, string(s.ID))
		}
	}
	if !isMajority(supporting, voters) {
		return errors.New("no majority of the voters has reported its release")
	}
	return nil
}
