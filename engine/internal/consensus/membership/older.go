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

// refuseOlderGreeted is refuseOlder for the responses to hellos. If a leader already serves at the floor, an older server is a
// stray that it does not admit, and no reason to stop this one.
func refuseOlderGreeted(greetings []greeting) error {
	if slices.ContainsFunc(greetings, func(g greeting) bool { return g.ActiveLevel >= formatlevel.Floor }) {
		return nil
	}
	_, _, levels := survey(greetings)
	return refuseOlder(levels)
}

// CheckOthers greets the other servers, and decides as refuseOlderGreeted does. It needs no log, and changes nothing.
func CheckOthers(ctx context.Context, endpoint *peernet.Endpoint, self contract.Server, servers []contract.Server) error {
	h := hello{Level: kv.LatestLevel(), Node: self.Name, ID: self.Name, Address: self.Address}
	greetings := make([]greeting, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		if s.Name != self.Name {
			wg.Go(func() {
				greetings[i] = greeting{server: s, helloResponse: askLevels(ctx, endpoint, peernet.Peer{ID: s.Name, Addr: s.Address}, &h)}
			})
		}
	}
	wg.Wait()
	return refuseOlderGreeted(greetings)
}

// askLevels returns the response of a server to a hello. Its levels are 0 if they are unknown.
func askLevels(ctx context.Context, endpoint *peernet.Endpoint, to peernet.Peer, h *hello) helloResponse {
	var response helloResponse
	err := endpoint.Exchange(ctx, to, h, &response)
	if errors.Is(err, peernet.ErrRejected) {
		// Release 0.1.0 has no hellos. A later one rejects them only until it starts, which precedes forwarded calls.
		conn, refused := endpoint.Dial(ctx, to, peernet.KindForward)
		if refused != nil {
			return helloResponse{}
		}
		_ = conn.Close() // nothing was sent
		err = endpoint.Exchange(ctx, to, h, &response)
		if errors.Is(err, peernet.ErrRejected) {
			return helloResponse{hello: hello{Level: formatlevel.V1}}
		}
	}
	if err != nil {
		return helloResponse{}
	}
	return response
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
