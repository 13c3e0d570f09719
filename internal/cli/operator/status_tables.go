// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// printRows writes one row with all columns for each partition of each node. Scripts parse this form, so its columns must not
// change.
func printRows(out io.Writer, nodes []nodeStatus) error {
	w := command.NewTable(out, "NODE", "HTTP", "STORE", "DEVICE", "BACKEND", "FAILOVER", "PARTITION", "STATE", "LEADER", "TERM", "INDEX", "KEYS")
	for _, n := range nodes {
		if state := storelessState(n); state != "" {
			w.Printf("%s\t%s\t-\t-\t-\t-\t-\t%s\t-\t-\t-\t-\n", command.OrDash(n.Name), command.OrDash(n.Address), state)
			continue
		}
		for _, s := range n.Stores {
			for _, p := range s.Partitions {
				w.Printf("%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\n", n.Name, command.OrDash(n.Address), s.Path, command.OrDash(s.Device),
					backendCell(s), command.OrDash(failoverCell(s.Failover)), p.Name, stateCell(p), command.OrDash(p.Leader), p.Term, p.Index, p.Keys)
			}
		}
	}
	return w.Flush()
}

// printPartitions writes the raft state of each node. With printStores, it shows everything that printRows does.
func printPartitions(out io.Writer, nodes []nodeStatus) error {
	w := command.NewTable(out, "NODE", "HTTP", "PARTITION", "STATE", "LEADER", "TERM", "INDEX", "KEYS")
	for _, n := range nodes {
		if state := storelessState(n); state != "" {
			w.Printf("%s\t%s\t-\t%s\t-\t-\t-\t-\n", command.OrDash(n.Name), command.OrDash(n.Address), state)
		}
		for _, p := range n.Partitions() {
			w.Printf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\n", n.Name, command.OrDash(n.Address), p.Name, stateCell(p), command.OrDash(p.Leader), p.Term, p.Index, p.Keys)
		}
	}
	return w.Flush()
}

// printStores writes the stores of the servers. A directory that contains all of them is named once, below the table.
func printStores(out io.Writer, nodes []nodeStatus) error {
	type row struct {
		node  string
		store api.Store
	}
	var rows []row
	var paths []string
	for _, n := range nodes {
		if n.NodeStores == nil {
			continue
		}
		for _, s := range n.Stores {
			rows, paths = append(rows, row{n.Name, s}), append(paths, s.Path)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	parent := commonDirectory(paths)
	fmt.Fprintln(out)
	w := command.NewTable(out, "NODE", "STORE", "PARTITION", "DEVICE", "BACKEND", "FAILOVER")
	for _, r := range rows {
		var partitions []string
		for _, p := range r.store.Partitions {
			partitions = append(partitions, p.Name)
		}
		w.Row(r.node, strings.TrimPrefix(r.store.Path, parent), command.OrDash(strings.Join(partitions, ",")), command.OrDash(r.store.Device),
			backendCell(r.store), command.OrDash(failoverCell(r.store.Failover)))
	}
	if err := w.Flush(); err != nil || parent == "" {
		return err
	}
	_, err := fmt.Fprintf(out, "stores are in %s\n", printable.Line(parent))
	return err
}

// commonDirectory returns the deepest directory that contains all paths, with a trailing slash. It returns "" if that is the
// root or the working directory.
func commonDirectory(paths []string) string {
	dir := path.Dir(paths[0])
	for _, p := range paths {
		for dir != "/" && dir != "." && !strings.HasPrefix(p, dir+"/") {
			dir = path.Dir(dir)
		}
	}
	if dir == "/" || dir == "." {
		return ""
	}
	return dir + "/"
}

// storelessState returns the state of a node that reports no stores, and "" for any other node.
func storelessState(n nodeStatus) string {
	switch {
	case n.NodeStores == nil:
		return "unreachable"
	case len(n.Stores) == 0:
		return "client"
	}
	return ""
}

func backendCell(s api.Store) string {
	if s.ConfiguredBackend != s.EffectiveBackend {
		return s.EffectiveBackend + " (configured " + s.ConfiguredBackend + ")"
	}
	return command.OrDash(s.EffectiveBackend)
}

func stateCell(p api.Partition) string {
	if p.Error != "" {
		return role(p) + " (" + p.Error + ")"
	}
	return role(p)
}

// role returns a server's state in a partition, for display.
func role(p api.Partition) string {
	if state, _ := p.Verdict(); state == api.PartitionJoining && p.State != "Waiting" {
		return string(state)
	}
	return strings.ToLower(p.State)
}

// failoverCell formats a log's failover mode, followed by the disk that it writes to or the reason why it cannot fail
// over.
func failoverCell(f api.Failover) string {
	if f.Mode == "" {
		return ""
	}
	switch v := f.Verdict(); v.State {
	case api.LogFixed:
		return f.Mode
	case api.LogFailedOver:
		return f.Mode + ": writes to " + cmp.Or(v.Side, "its side disk")
	case api.LogDiskFails:
		return f.Mode + ": the disk is failing (" + v.Why + ")"
	case api.LogDiskHangs:
		cell := fmt.Sprintf("%s: the disk is stalled (%v)", f.Mode, v.Hung.Truncate(time.Second))
		if v.Why != "" {
			cell += ", and " + v.Why
		}
		return cell
	case api.LogUnprotected:
		if v.Why != "" {
			return f.Mode + ": off (" + v.Why + ")"
		}
		return f.Mode + ": not armed"
	case api.LogSideSick:
		return f.Mode + ": the side disk is unresponsive"
	default:
		return f.Mode + ": on primary"
	}
}
