// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
)

// These prefixes of IDs mark the events that Origin reads. The subject of each is the ID of a cluster.
const (
	bootstrapID   = "bootstrap-"
	predecessorID = "predecessor-"
)

// RecordBootstrap records that this server has bootstrapped a cluster. The records of all founders merge into one.
func (t *Timeline) RecordBootstrap(clusterID string) {
	t.publish(api.TimelineEvent{
		ID: bootstrapID + clusterID, At: time.Now(), Kind: api.TimelineMembership, Subject: clusterID,
		Summary: "the cluster was bootstrapped with the ID " + clusterID,
	})
}

// RecordForeignRestore records that the backup of another cluster was restored.
func (t *Timeline) RecordForeignRestore(clusterID string) {
	t.recordPredecessor(clusterID, "", "the restored backup is from the cluster with the ID "+clusterID)
}

// RecordSecondCluster records that this server abandons a second cluster, and returns to its first one.
func (t *Timeline) RecordSecondCluster(clusterID string) {
	t.recordPredecessor(clusterID, t.cfg.Node, "the server moved here from a second cluster, with the ID "+clusterID)
}

func (t *Timeline) recordPredecessor(clusterID, node, summary string) {
	now := time.Now()
	t.publish(api.TimelineEvent{
		ID: fmt.Sprintf("%s%x-%x", predecessorID, t.run, now.UnixNano()), At: now, Kind: api.TimelineMembership, Node: node, Subject: clusterID,
		Summary: summary,
	})
}

// RecordMove records that a client node has moved to this cluster. The node may report the same move again.
func (t *Timeline) RecordMove(node string, m belonging.Move) {
	at := m.At
	if now := time.Now(); at.After(now) { // the node's clock is ahead
		at = now
	}
	t.publish(api.TimelineEvent{
		ID: fmt.Sprintf("move-%s-%x", node, m.At.UnixNano()), At: at, Kind: api.TimelineNode, Node: node,
		Summary: "the node moved here from the cluster with the ID " + m.From, Detail: string(m.Because),
	})
}

func (t *Timeline) publish(e api.TimelineEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.publishLocked(record{TimelineEvent: e})
}

// Origin returns what this server's copy says about the origin of its cluster. It contacts no other server.
func (t *Timeline) Origin(clusterID string) (o api.Origin) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.mu.set.kinds[api.TimelineMembership].records {
		switch {
		case r.Subject == clusterID && strings.HasPrefix(r.ID, bootstrapID):
			o.BootstrappedAt = r.At
		case strings.HasPrefix(r.ID, predecessorID):
			o.Predecessors = append(o.Predecessors, api.Predecessor{ClusterID: r.Subject, At: r.At, Node: r.Node})
		}
	}
	return o
}
