// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A quarantined partition runs without raft. It cannot lead, vote, send or install a snapshot,
// or compact its log, and the other servers treat it as failed. It still responds to hello.

// Files in the partition's directory.
const (
	// quarantineFile keeps the partition quarantined for as long as it exists.
	quarantineFile = "diverged.json"
	// quarantineArchive holds the state that was in memory, which the log may not reproduce.
	quarantineArchive = "diverged.snap"
)

// quarantine stops raft and records why. Requests are already being refused.
//
// A leader does not transfer leadership first: it could send its snapshot to a follower meanwhile.
func (h *stateHashes) quarantine(q *divergence.Quarantine) {
	p := h.p
	stopped := p.raft.Shutdown()
	p.look()
	p.co.close()
	p.conns.Close()
	_ = p.trans.Close() // always nil
	h.logQuarantine(q)
	h.exchangeNow()
	data, err := json.MarshalIndent(q, "", "  ")
	if err == nil {
		err = vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(p.dir, quarantineFile), append(data, '\n'))
	}
	if err != nil {
		p.log.Error("failed to record the quarantine: after a restart this server would serve until it is compared again", "error", err)
	}
	_ = stopped.Error() // always nil
	if err := h.saveState(); err != nil {
		p.log.Warn("failed to save the diverged state for inspection", "error", err)
	}
}

// saveState writes the state in the format of `holdfast snapshot save`.
func (h *stateHashes) saveState() error {
	p, export := h.p, h.p.machine.Export()
	defer export.Close()
	meta := backup.Meta{
		Cluster: h.cfg.Cluster, ClusterID: h.cfg.ClusterID, Node: p.node, Created: time.Now().UTC(), Stale: true,
		Partitions: []backup.Partition{{Name: p.name, Term: p.raft.CurrentTerm()}},
	}
	_, err := SaveArchive(p.ctx, filepath.Join(p.dir, quarantineArchive), func(w io.Writer) error {
		return backup.Write(w, meta, []*kv.Export{export})
	})
	return err
}

// loadQuarantine reports whether an earlier process quarantined the partition. A file that
// does not parse counts as a quarantine.
func (h *stateHashes) loadQuarantine(id string) (bool, error) {
	path := filepath.Join(h.p.dir, quarantineFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("checking for a quarantine: %w", err)
	}
	q, err := divergence.ParseQuarantine(data)
	if err != nil {
		h.p.log.Error("failed to parse the quarantine record", "path", path, "error", err)
		q = &divergence.Quarantine{}
	}
	h.identify(id)
	h.p.quarantined.Store(q)
	h.logQuarantine(q)
	return true, nil
}

func (h *stateHashes) logQuarantine(q *divergence.Quarantine) {
	problem := h.ownProblem(q)
	h.p.log.Error(problem.What, "why", problem.Why, "next", problem.Next)
}
