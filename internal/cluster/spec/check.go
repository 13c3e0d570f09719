// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Warnings returns the warnings that depend only on the configuration.
func Warnings(d Cluster) []problem.Error {
	var all []problem.Error
	if n := d.Voters(); n > 0 && n%2 == 0 {
		all = append(all, problem.Error{Field: "nodes", What: "An even number of voters",
			Why:  fmt.Sprintf("%d voters survive the loss of %d, as %d would", n, (n-1)/2, n-1),
			Next: "Use an odd number: 3 survive one loss, 5 survive two. An additional server can replicate with voter = false."})
	}
	if p := openHTTPS(d); p != nil {
		all = append(all, *p)
	}
	if p := ThresholdAboveSync(d.Settings, d.FailoverMode); p != nil {
		all = append(all, *p)
	}
	return append(all, wildcardExclusions(d.Settings)...)
}

// UnusedSideDisk is the warning for a configuration that sets side_disk, if none of its valid failover modes uses one.
func UnusedSideDisk(d Cluster) []problem.Error {
	if len(d.Stores) < 2 || d.FailoverMode == options.SideDisk { // Contradictions refuses the latter
		return nil
	}
	return []problem.Error{{Field: "side_disk", What: "The side disk is not used",
		Why:  fmt.Sprintf("side_disk is set, but each node has %d stores, whose logs can fail over only to each other", len(d.Stores)),
		Next: "Remove side_disk."}}
}

// tooManyLocal returns an error if half or more of the voters use local SSDs. These are blank after all machines were
// stopped, for example to save money at night, so the other voters must form a majority.
func tooManyLocal(d Cluster) *problem.Error {
	local := slices.DeleteFunc(d.Local(), func(name string) bool { return !d.Nodes[name].Voter })
	n := d.Voters()
	if len(local) == 0 || 2*len(local) < n {
		return nil
	}
	p := &problem.Error{Field: "nodes", What: "Too many voters on local SSDs",
		Why: fmt.Sprintf("%s: %d of %s would store data on local SSDs, which are blank after their machines were stopped. If all machines stop at the same time, acknowledged writes would be lost",
			strings.Join(local, ", "), len(local), plural.Count(n, "voter")),
		Next: fmt.Sprintf("Omit data_disk_type on some of them: at most %d of %d voters may have local SSDs.", (n-1)/2, n)}
	if n < 3 {
		p.Next = "Omit data_disk_type, or use at least three voters: one of three may have local SSDs."
	}
	return p
}

// Contradictions returns the errors of an inconsistent configuration.
func Contradictions(d Cluster) []problem.Error {
	var all []problem.Error
	add := func(at, what, why, next string) {
		all = append(all, problem.Error{Field: at, What: what, Why: why, Next: next})
	}
	switch {
	case d.Pool != nil: // the cluster has the servers
	case len(d.Nodes) == 0:
		add("nodes", "No servers", "nodes is empty", "Define at least one node; three survive the loss of one.")
	case len(d.Servers()) == 0:
		add("nodes", "No servers", fmt.Sprintf("server is false on all of %s, and clients hold no data", strings.Join(d.Names(), ", ")),
			"Make at least one node a server; three survive the loss of one.")
	case d.Voters() == 0:
		add("nodes", "No voter", fmt.Sprintf("voter is false on all of %s, and a cluster without a voter has no leader", strings.Join(d.Servers(), ", ")),
			"Make at least one node a voter; three survive the loss of one.")
	}
	if p := tooManyLocal(d); p != nil {
		all = append(all, *p)
	}
	switch n := len(d.Stores); {
	case d.FailoverMode == options.AmongStores && n == 1:
		add("wal_failover.mode", "No store to fail over to",
			fmt.Sprintf("wal_failover.mode = %q with %d store: a log fails over to another store of its node", d.FailoverMode, n),
			fmt.Sprintf("Add a store, or use %q.", options.SideDisk))
	case d.FailoverMode == options.SideDisk && n > 1:
		add("wal_failover.mode", "A side disk requires a single store",
			fmt.Sprintf("wal_failover.mode = %q with %d stores: a side disk is supported only on nodes with one store", d.FailoverMode, n),
			fmt.Sprintf("Use %q: each store's log fails over to the next store.", options.AmongStores))
	}
	if d.Ports.HTTPS != 0 && (d.Ports.HTTPS == d.Ports.HTTP || d.Ports.HTTPS == d.Ports.Server) {
		add("ports.https", "One port for two listeners", fmt.Sprintf("ports.https = %d is the port of another listener too", d.Ports.HTTPS), "Use a separate port for each; Consul's are 8300, 8500 and 8501.")
	}
	if d.Ports.Server == d.Ports.HTTP {
		add("ports.http", "One port for two listeners", fmt.Sprintf("ports.http = %d is ports.server too", d.Ports.HTTP), "Use a separate port for each; Consul's are 8300 and 8500.")
	}
	return append(all, invalidOptions(d)...)
}
