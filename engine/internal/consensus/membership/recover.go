// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Without a majority, the surviving servers elect no leader, because the lost ones may have acknowledged more. An
// operator declares them lost with peers.json. Package lineage describes the recovery that follows; this file executes it.

const (
	peersFile     = "peers.json"
	maxPeersBytes = 16 << 10
	// suspendTime is how long a listed server stays suspended after it last saw another server's request. It covers a
	// round of hellos by the source.
	suspendTime = 10 * time.Second
)

// ErrPeers is returned by Start if peers.json cannot be used. Nothing was changed.
var ErrPeers = errors.New(peersFile + " is refused")

// A peersRequest is a valid peers.json.
type peersRequest struct {
	path    string
	servers lineage.Servers
}

// prepare runs before raft starts. It opens the fence, unless peers.json requests a recovery.
func (l *lineageTracker) prepare(id string) error {
	if err := l.disarmLeftover(); err != nil {
		return err
	}
	var paths []string
	for _, dir := range []string{l.m.r.Log().Dir, filepath.Dir(l.m.r.Log().Dir)} { // Consul's guide uses the latter
		path := filepath.Join(dir, peersFile)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			paths = append(paths, path)
		}
	}
	switch len(paths) {
	case 0:
		return l.resume()
	case 2:
		return fmt.Errorf("%w: both %s and %s exist: remove one", ErrPeers, paths[0], paths[1])
	}
	known, err := raftlog.LastConfiguration(l.m.r.Log(), l.m.r.Snapshots())
	if err != nil {
		return err
	}
	servers, err := l.readPeers(paths[0], raft.ServerID(id), known.Servers)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrPeers, paths[0], err)
	}
	l.request.Store(&peersRequest{paths[0], servers})
	l.suspended.Store(true)
	return nil
}

// disarmLeftover renames raft/peers.json at the first start after an upgrade. Earlier versions ignored that path, so the
// file may date from an outage that is long over. The lineage file marks that start as done.
func (l *lineageTracker) disarmLeftover() error {
	if _, err := os.Stat(filepath.Join(l.m.r.Log().Dir, lineage.FileName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	leftover := &peersRequest{path: filepath.Join(filepath.Dir(l.m.r.Log().Dir), peersFile)}
	_, err := os.Stat(leftover.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		l.m.log.Error("ignoring a peers.json from before the upgrade: to recover with it, remove the suffix and restart", "renamed_to", leftover.path+unusedSuffix)
		if err := leftover.dispose(markUnused); err != nil {
			return err
		}
	}
	if err := l.save(l.Record()); err != nil { // a full disk must not prevent the start
		l.m.log.Warn("the next start will also ignore raft/peers.json", "error", err)
	}
	return nil
}

// readPeers refuses a file that omits a running server: a forgotten file must not split a cluster that has come back.
func (l *lineageTracker) readPeers(path string, self raft.ServerID, known lineage.Servers) (lineage.Servers, error) {
	data, err := textfile.Read(path, maxPeersBytes)
	if err != nil {
		return nil, err
	}
	var responding lineage.Servers // it may have servers that were removed, or that were added while this one was down
	for _, g := range l.m.greetAll(l.m.ctx) {
		if g.err == nil && g.runsRaft() && l.Record().ID.Compare(g.lineagePeer().Record.ID) == lineage.Same {
			responding = append(responding, raft.Server{ID: raft.ServerID(g.ID), Address: raft.ServerAddress(g.server.Address)})
		}
	}
	others := slices.DeleteFunc(slices.Clone(known), func(s raft.Server) bool { return responding.Has(s.ID) })
	if !others.Has(self) { // its log has its own removal
		others = append(others, raft.Server{ID: self, Address: raft.ServerAddress(l.m.address)})
	}
	servers, err := lineage.ParsePeers(data, slices.Concat(responding, others), self)
	if err != nil {
		return nil, err
	}
	var running []string
	for _, s := range responding {
		if !servers.Has(s.ID) {
			running = append(running, string(s.ID))
		}
	}
	if len(running) > 0 {
		return nil, fmt.Errorf("it omits servers that are running: %s. Remove the file: a majority elects a leader without losing data. To abandon them anyway, stop their engines first",
			strings.Join(running, ", "))
	}
	return servers, nil
}

// recoveryServers returns the servers that a recovery must consider. own and last describe this server's log, and levels has
// a level for those of own that respond.
//
// This server's configuration may be outdated, so the most complete log decides who votes. A server that is missing from either
// configuration is a survivor all the same: its log is of the same lineage, and a recovery that omits it is refused.
func recoveryServers(self raft.Server, own lineage.Servers, last lineage.Position, levels map[string]uint64, greetings []greeting) []api.RecoveryServer {
	var all []api.RecoveryServer
	for _, s := range own {
		all = append(all, api.RecoveryServer{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter, Responds: levels[string(s.ID)] > 0})
	}
	if !own.Has(self.ID) {
		all = append(all, api.RecoveryServer{ID: string(self.ID), Address: string(self.Address), Responds: true})
	}
	var voters []string // of a more complete log than this server's
	for _, g := range greetings {
		if g.err != nil || !g.runsRaft() {
			continue
		}
		if !own.Has(raft.ServerID(g.ID)) {
			all = append(all, api.RecoveryServer{ID: g.ID, Address: g.server.Address, Responds: true})
		}
		if end := g.lineagePeer().Last; last.Before(end) {
			last, voters = end, g.Voters
		}
	}
	if voters == nil {
		return all
	}
	for i := range all {
		all[i].Voter = false
	}
	for _, node := range voters {
		found := false
		for i, s := range slices.Backward(all) { // a node's responding server follows the one that it has replaced
			if peernet.NodeOf(s.ID) == node {
				all[i].Voter, found = true, true
				break
			}
		}
		if !found {
			all = append(all, api.RecoveryServer{ID: node, Voter: true})
		}
	}
	return all
}

// advanceRecovery takes the next step of a recovery that lists this server, and reports whether one is in progress.
func (l *lineageTracker) advanceRecovery(ctx context.Context, peers []lineage.Peer) (active bool, err error) {
	self := l.m.lineageReport()
	request := self.Request
	for _, p := range peers {
		if request == nil && p.Request.Has(self.ID) && self.Record.ID.Compare(p.Record.ID) == lineage.Same {
			request = p.Request
		}
	}
	switch {
	case request == nil && self.Suspended && time.Since(l.requested) < suspendTime:
		return true, nil
	case request == nil || !self.Suspended && l.m.r.LeaderInfo().Addr != "":
		return false, l.resume()
	}
	l.requested = time.Now()
	step := lineage.Next(request, self, peers)
	switch step.Action {
	case lineage.Cancel:
		if self.Request != nil {
			l.m.log.Error("recovery canceled: renaming "+peersFile+" to "+peersFile+unusedSuffix, "reason", step.Reason)
			l.canceled.Store(&api.Problem{
				What: "the recovery of partition " + l.m.r.Name() + " was canceled", Why: step.Reason,
				Next: "If no leader is elected, run holdfast operator recover again",
			})
		}
		return false, errors.Join(l.cancelRequest(), l.resume())
	case lineage.Recover:
		return true, l.switchTo(ctx, self.Record.After(step.Recovery))
	default:
		l.report(&api.Problem{
			What: "the recovery of partition " + l.m.r.Name() + " is not complete", Why: step.Reason,
			Next: "To cancel it, remove " + peersFile + " and restart the servers that had the file", Failing: true,
		})
		return true, l.suspend(ctx)
	}
}

// suspend closes the fence and returns once the log no longer changes: in a newer term, raft rejects the requests that
// it has already received.
func (l *lineageTracker) suspend(ctx context.Context) error {
	if l.suspended.Load() {
		return nil
	}
	l.Close()
	term := max(l.m.r.Raft().Load().CurrentTerm(), l.m.r.Transport().Leader().Term) + 1
	if _, err := l.m.r.Transport().AppendLocally(ctx, &raft.AppendEntriesRequest{Term: term}); err != nil {
		return err
	}
	l.suspended.Store(true)
	return nil
}

// resume opens the fence.
func (l *lineageTracker) resume() error {
	if l.Record().Superseded {
		return errSuperseded
	}
	l.suspended.Store(false)
	l.Open()
	return nil
}

// switchTo moves a suspended server to a lineage.
func (l *lineageTracker) switchTo(ctx context.Context, next lineage.Record) error {
	l.saving.Lock()
	if err := lineage.Save(l.m.r.Log().Dir, next); err != nil {
		l.saving.Unlock()
		return fmt.Errorf("saving the lineage: %w", err)
	}
	// The request is withdrawn first, or the others would take it for a request to recover the new lineage.
	request := l.request.Swap(nil)
	l.suspended.Store(false)
	l.use(next)
	l.saving.Unlock()
	if err := errors.Join(request.dispose((vfs.OS{}).Remove), l.appendMembership(ctx)); err != nil {
		return err
	}
	l.m.log.Warn("continuing in a new lineage: writes that only the abandoned servers had are lost",
		"lineage", next.ID.String(), "source", next.Recovery.Source, "servers", len(next.Recovery.Servers))
	l.report(nil)
	return l.resume()
}

// appendMembership appends the recovered membership to the source's log, unless it is already there.
func (l *lineageTracker) appendMembership(ctx context.Context) error {
	r := l.Record().Recovery
	if string(r.Source) != l.m.r.ID() || l.m.r.Raft().LastPosition() != r.Base {
		return nil
	}
	entry := &raft.Log{
		Index: r.Base.Index + 1, Term: r.Term, Type: raft.LogConfiguration, AppendedAt: time.Now(),
		Data: raft.EncodeConfiguration(raft.Configuration{Servers: r.Servers}),
	}
	stored, err := l.m.r.Transport().AppendLocally(ctx, &raft.AppendEntriesRequest{
		Term: max(r.Term, l.m.r.Raft().Load().CurrentTerm()), PrevLogEntry: r.Base.Index, PrevLogTerm: r.Base.Term, Entries: []*raft.Log{entry},
	})
	if err == nil && !stored {
		err = errors.New("the log did not accept the recovered membership: check the disk and restart the engine")
	}
	return err
}

// unusedSuffix marks a peers.json that was not executed.
const unusedSuffix = ".unused"

func markUnused(path string) error { return vfs.OS{}.Rename(path, path+unusedSuffix) }

// cancelRequest withdraws this server's request, if any, and keeps the file for inspection.
func (l *lineageTracker) cancelRequest() error {
	return l.request.Swap(nil).dispose(markUnused)
}

// dispose durably removes or renames the file. r may be nil.
func (r *peersRequest) dispose(how func(path string) error) error {
	if r == nil {
		return nil
	}
	if err := how(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(r.path))
}
