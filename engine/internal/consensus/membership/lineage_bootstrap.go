// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// bootstrap records the lineage of a server without a log before it takes a step, and returns the step that the lineages of
// the other servers allow. A founder joins with the first entry of the log, so it must know the lineage beforehand.
func (l *lineageTracker) bootstrap(step quorum.Step, greetings []greeting, founder bool) (quorum.Step, error) {
	switch {
	case step == quorum.Wait:
		return step, nil
	case step == quorum.Promise:
		return step, l.save(lineage.Record{Nonce: lineage.NewNonce()})
	case slices.ContainsFunc(greetings, func(g greeting) bool { return g.State == quorum.Bootstrapped }):
		return l.join(step, lineagePeers(greetings))
	case step == quorum.Join && founder:
		return quorum.Wait, nil
	case step == quorum.Join:
		return step, nil // it adopts a lineage once a server with a log responds
	}
	r := l.Record()
	founders := []lineage.Nonce{r.Nonce}
	for _, g := range greetings {
		if g.State == quorum.Promised {
			founders = append(founders, g.lineagePeer().Record.Nonce)
		}
	}
	r.ID = lineage.Bootstrap(founders...)
	return step, l.save(r)
}

// join adopts the lineage of the servers that have a log.
func (l *lineageTracker) join(step quorum.Step, peers []lineage.Peer) (quorum.Step, error) {
	r, ok := lineage.Choose(l.Record().ID, peers)
	if !ok {
		if len(peers) > 0 {
			l.report(&api.Problem{
				What: "this server cannot determine which servers of partition " + l.m.r.Name() + " to join", Why: peernet.ErrOtherLineage.Error(),
				Next: "Stop the servers whose data you do not want to keep", Failing: true,
			})
		}
		return quorum.Wait, nil
	}
	if len(r.ID.Recoveries) > 0 {
		step = quorum.Join // the original membership no longer applies
	}
	if l.Record().ID.Compare(r.ID) != lineage.Same {
		if err := l.m.setSnapshotsAside(); err != nil {
			return step, err
		}
	}
	r.Nonce = l.Record().Nonce // founders that are still bootstrapping need it
	return step, l.save(r)
}

// setSnapshotsAside renames the directory of snapshots that outlived a log of another lineage, so that raft does not
// restore them.
func (m *Manager) setSnapshotsAside() error {
	aside, err := m.opts.Snapshots.SetAside(unusedSuffix + time.Now().UTC().Format("-20060102T150405Z"))
	if aside != "" {
		m.log.Warn("renamed the snapshots of another bootstrap or recovery", "to", aside)
	}
	return err
}
