// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// rejoinReports are the other servers that wait for a leader because their log is corrupt or missing. Such a server may serve
// no status of its own.
type rejoinReports struct {
	mu struct {
		sync.Mutex
		byNode map[string]rejoinReport
	}
}

type rejoinReport struct {
	corrupt *rejoinRequest // nil if the server has no log
	at      time.Time
}

// observe records a hello and the response to it.
func (r *rejoinReports) observe(h *hello, w *helloResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	waits := h.Rejoin != nil || h.State == quorum.Lost && slices.Contains(w.Voters, h.Node)
	if !waits || w.Decision != nil && w.Decision.Granted {
		delete(r.mu.byNode, h.Node)
		return
	}
	if r.mu.byNode == nil {
		r.mu.byNode = map[string]rejoinReport{}
	}
	r.mu.byNode[h.Node] = rejoinReport{h.Rejoin, time.Now()}
}

// current returns the reports that have not expired, by node.
func (r *rejoinReports) current() map[string]rejoinReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.byNode, func(_ string, report rejoinReport) bool { return time.Since(report.at) >= reportLifetime })
	return maps.Clone(r.mu.byNode)
}

// CorruptServers returns a problem for each other server that is waiting for permission to rejoin, and for each that has lost
// a log without which no leader can be elected.
func (m *Manager) CorruptServers() (found []api.Problem) {
	reports := m.rejoins.current()
	var recovery string
	if len(reports) > 0 && m.r.Running() {
		recovery = recoveryAdvice(m.voterNodes(), reports)
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		switch corrupt := reports[node].corrupt; {
		case corrupt != nil && corrupt.Older:
			found = append(found, api.Problem{
				What: fmt.Sprintf("the store of node %s is older than its journal in partition %s", node, m.r.Name()), Why: corrupt.Cause,
				Next: "Keep its store, and start all servers. It rejoins automatically once the others have a leader",
			})
		case corrupt != nil:
			next := "It repairs itself from their copies, if " + settings.AutoRepair + " is true. Its log says what it is waiting for"
			if recovery != "" {
				next = "If this lasts although " + settings.AutoRepair + " is true, their copies cannot repair it. " + recovery
			}
			found = append(found, api.Problem{
				What: fmt.Sprintf("node %s has a corrupt file in partition %s", node, m.r.Name()), Why: corrupt.Cause,
				Next: "Keep its store, and start all servers. " + next,
			})
		case recovery != "" && m.r.LeaderInfo().Addr == "":
			found = append(found, api.Problem{
				What: fmt.Sprintf("node %s has lost its log of partition %s", node, m.r.Name()), Why: "it has started without one, and cannot vote",
				Next: "Start it with its original store, if that still exists. " + recovery,
			})
		}
	}
	return found
}

// recoveryAdvice returns the procedure for a cluster whose intact voters are too few to admit the damaged ones again, or
// else the empty string.
func recoveryAdvice(voters []string, damaged map[string]rejoinReport) string {
	intact := slices.DeleteFunc(slices.Clone(voters), func(node string) bool {
		_, found := damaged[node]
		return found
	})
	if len(intact) == len(voters) || isMajority(intact, voters) {
		return ""
	}
	outcome := "Writes that only the damaged servers have are lost"
	if 2*len(intact) == len(voters) { // every majority includes one of them
		outcome = "No acknowledged write is lost if all intact voters take part"
	}
	return "It cannot rejoin automatically, because the intact voters are not a majority. To recover, stop each damaged server, " +
		"copy every store, and run `holdfast operator recover` on an intact one. Then start the damaged servers with empty stores. " + outcome
}
