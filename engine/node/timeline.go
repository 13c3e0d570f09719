// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/repair"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/timeline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	// announceTimeout is how long a server that has stopped its partitions tries to tell the others why.
	announceTimeout = 250 * time.Millisecond
	// observedClients is how many of the heaviest clients the timeline considers.
	observedClients = 6
)

var timelineRoute = peernet.Route{Kind: peernet.KindTimeline}

// Timeline serves holdfast events through the HTTP API.
func (n *Node) Timeline() *timeline.Timeline { return n.timeline }

func (n *Node) newTimeline() *timeline.Timeline {
	dir := n.cfg.Stores[0].Path
	return timeline.New(timeline.Config{
		Node: n.cfg.Node, Version: n.cfg.Version, Dir: dir, FS: n.cfg.Disks.FS(dir),
		Peers: n.timelinePeers, Call: n.callTimeline, ReadTimeout: clusterstatus.Timeout, Logger: n.log.Named("timeline"),
		Audit: n.log.Named("audit"), HideSecrets: func(text string) string { return acl.HideSecrets(text, n.access.Accessor) },
	})
}

func (n *Node) callTimeline(ctx context.Context, to contract.Server, request []byte) ([]byte, error) {
	return n.front.Mux().Call(ctx, peernet.Peer{ID: to.Name, Addr: to.Address}, timelineRoute, request)
}

func (n *Node) startTimeline() {
	n.timeline.Start(n.started)
	n.front.Mux().HandleCalls(timelineRoute, n.timeline.Serve)
}

// timelinePeers returns the other members of the cluster, at the addresses that the node pings.
func (n *Node) timelinePeers() (peers []timeline.Peer) {
	members := n.surveyed()
	for _, s := range n.partitions[0].members.Others() {
		if i := slices.IndexFunc(members, func(m contract.Server) bool { return m.Name == s.Name }); i >= 0 {
			s.Voter = members[i].Voter
			peers = append(peers, timeline.Peer{Server: s, Reachable: n.front.Mux().Reaches(s.Name, s.Address)})
		}
	}
	return peers
}

// observe passes a sample to the timeline. It reads memory only.
func (n *Node) observe(now time.Time, report *api.NodeStores) {
	sample := timeline.Sample{
		Report: report, Members: map[string][]api.RaftServer{},
		Usage: func() api.NodeUsage {
			return n.front.Usage().Report(observedClients, nil, func(string) bool { return false })
		},
		Prefixes: func() []api.PrefixUsage { return n.quota.Prefixes(1) },
	}
	for _, p := range n.partitions {
		if config, err := p.Configuration(); err == nil {
			sample.Members[p.Name()] = config.Servers
		}
	}
	n.timeline.Observe(now, sample)
}

// recordExit records why the node stops. failure is nil for a shutdown.
func (n *Node) recordExit(failure error) {
	switch {
	case errors.Is(failure, ErrRebuilt):
		n.timeline.Exit("the server abandoned a second cluster", failure.Error())
	case failure != nil:
		n.timeline.Exit("the server exited after a failure", failure.Error())
	case n.leaving.Load():
		n.timeline.Exit("the server left the cluster and was shut down", "")
	default:
		n.timeline.Exit("the server was shut down", "")
	}
}

// failure returns why the node has failed, or nil. It does not block.
func (n *Node) failure() error {
	select {
	case <-n.Done():
		return n.front.Wait()
	default:
		return nil
	}
}

// repairEvent returns an event about a corrupt file of a server.
func repairEvent(node, partition string, file *vfs.CorruptError, summary string) api.TimelineEvent {
	return api.TimelineEvent{
		At: time.Now(), Kind: api.TimelineRepair, Node: node, Partition: partition, Subject: file.Path,
		Summary: "the file " + file.Path + " " + summary, Detail: file.Err.Error(),
	}
}

// recordRepair returns a function that records an event about a corrupt file.
func (n *Node) recordRepair(partition, summary string) func(*vfs.CorruptError) {
	return func(file *vfs.CorruptError) { n.timeline.Record(repairEvent(n.cfg.Node, partition, file, summary)) }
}

// startRepairEvent returns the event of a repair that has preceded a start.
func startRepairEvent(node, partition string, file *vfs.CorruptError, used repair.Method) api.TimelineEvent {
	e := repairEvent(node, partition, file, startRepairs[used])
	if errors.Is(file, vfs.ErrOlderStore) {
		e.Summary = "the store was older than its journal, so the server set its data aside and joined again"
	}
	return e
}

// startRepairs describes the repairs that precede a start.
var startRepairs = map[repair.Method]string{
	repair.Refill: "was corrupt, and was repaired from other servers",
	repair.Rejoin: "was corrupt, so the server set its data aside and joined again",
}
