// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/archive"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var snapshotInspectCommand = command.Command{
	Synopsis: "Show the contents of a snapshot file",
	Usage:    "[options] FILE",
	Help: `Verifies the file like holdfast snapshot verify, and shows its origin and a summary of its contents.

  $ holdfast snapshot inspect backup.snap
  $ holdfast snapshot inspect -kvdetails backup.snap   (size by key prefix)
  $ holdfast snapshot inspect -kvdetails -kvdepth 3 -kvfilter config/ backup.snap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		o := snapshotInspect{env: env}
		flags.BoolVar(&o.details, "kvdetails", false, "also show keys and bytes by prefix")
		flags.IntVar(&o.depth, "kvdepth", 2, "with -kvdetails: `number` of /-separated key segments to group by")
		flags.StringVar(&o.filter, "kvfilter", "", "with -kvdetails: include only keys with this `prefix`")
		flags.StringVar(&o.format, "format", "pretty", "output `format`: pretty or json")
		flags.BoolVar(&o.json, "json", false, "print JSON, as -format json does")
		o.identity.Define(flags)
		return o.run
	},
}

type snapshotInspect struct {
	env            *command.Env
	details, json  bool
	depth          int
	filter, format string
	identity       archive.IdentityFile
}

// inspected is the output of snapshot inspect, with the field names of Consul's JSON.
type inspected struct {
	Meta        *offline.ArchiveMeta
	Stats       []amount
	StatsKV     []amount `json:",omitempty"`
	TotalSize   int64
	TotalSizeKV int64 `json:",omitempty"`
}

type amount struct {
	Name  string
	Sum   int64 // bytes
	Count int64
}

func (o *snapshotInspect) run(ctx context.Context, args []string) error {
	switch {
	case o.format != "pretty" && o.format != "json":
		return command.Usage("-format %s: use pretty or json", o.format)
	case o.depth < 1:
		return command.Usage("-kvdepth %d: must be at least 1", o.depth)
	case !o.details && o.filter != "":
		return command.Usage("-kvfilter requires -kvdetails")
	}
	folders := map[string]*amount{}
	var key func(string, int)
	if o.details {
		key = func(name string, size int) { o.count(folders, name, size) }
	}
	m, err := readSnapshot(ctx, args, o.identity, key)
	if err != nil {
		return err
	}
	found := inspected{Meta: m, TotalSize: m.Size}
	all, sessions, catalog, acls, queries := amount{Name: "KVS"}, amount{Name: "Session"}, amount{Name: "Catalog"}, amount{Name: "ACL"}, amount{Name: "PreparedQuery"}
	for _, p := range m.Partitions {
		all.Count, all.Sum = all.Count+p.Keys, all.Sum+p.Size-p.RowBytes
		sessions.Count, sessions.Sum = sessions.Count+p.Rows-p.CatalogRows, sessions.Sum+p.RowBytes-p.CatalogBytes
		catalog.Count, catalog.Sum = catalog.Count+p.CatalogRows-p.ACLRows-p.QueryRows, catalog.Sum+p.CatalogBytes-p.ACLBytes-p.QueryBytes
		acls.Count, acls.Sum = acls.Count+p.ACLRows, acls.Sum+p.ACLBytes
		queries.Count, queries.Sum = queries.Count+p.QueryRows, queries.Sum+p.QueryBytes
	}
	found.Stats = []amount{all}
	for _, a := range []amount{sessions, catalog, acls, queries} {
		if a.Count > 0 {
			found.Stats = append(found.Stats, a)
		}
	}
	for _, a := range folders {
		found.StatsKV = append(found.StatsKV, *a)
		found.TotalSizeKV += a.Sum
	}
	slices.SortFunc(found.StatsKV, func(a, b amount) int {
		return cmp.Or(cmp.Compare(b.Sum, a.Sum), cmp.Compare(a.Name, b.Name))
	})
	if o.json || o.format == "json" {
		return command.PrintJSON(o.env.Stdout, found)
	}
	return found.print(o.env.Stdout, o.details)
}

// count adds a key to the totals of its prefix.
func (o *snapshotInspect) count(folders map[string]*amount, name string, size int) {
	if !strings.HasPrefix(name, o.filter) {
		return
	}
	parts := strings.SplitN(name, "/", o.depth+1)
	folder := strings.Join(parts[:min(o.depth, len(parts))], "/")
	a := folders[folder]
	if a == nil {
		a = &amount{Name: folder}
		folders[a.Name] = a
	}
	a.Count++
	a.Sum += int64(size)
}

func (i *inspected) print(out io.Writer, details bool) error {
	m := i.Meta
	w := tabwriter.NewWriter(out, 8, 8, 6, ' ', 0)
	printable.Fprintf(w, " ID\t%s\n Size\t%d\n Index\t%d\n Term\t%d\n Version\t%d\n", m.ID, m.Size, m.Index, m.Term, m.Version)
	printable.Fprintf(w, " Cluster\t%s (%s)\n Node\t%s\n Created\t%s\n", m.Cluster, m.ClusterID, m.Node, m.Created.Format("2006-01-02 15:04:05 MST"))
	if err := w.Flush(); err != nil {
		return err
	}
	if m.Stale {
		fmt.Fprintf(out, "\n %s\n", ageOf(m))
	}
	if len(m.Partitions) > 1 {
		var parts []amount
		for _, p := range m.Partitions {
			parts = append(parts, amount{p.Name, p.Size, p.Keys})
		}
		if err := printAmounts(out, "Partition", parts, i.TotalSize); err != nil {
			return err
		}
	}
	if err := printAmounts(out, "Type", i.Stats, i.TotalSize); err != nil || !details {
		return err
	}
	return printAmounts(out, "Key Name", i.StatsKV, i.TotalSizeKV)
}

func printAmounts(out io.Writer, what string, all []amount, total int64) error {
	w := tabwriter.NewWriter(out, 8, 8, 6, ' ', 0)
	fmt.Fprintf(w, "\n %s\tCount\tSize\n ----\t----\t----\n", what)
	for _, a := range all {
		printable.Fprintf(w, " %s\t%d\t%s\n", a.Name, a.Count, command.FormatBytes(a.Sum))
	}
	fmt.Fprintf(w, " ----\t----\t----\n Total\t\t%s\n", command.FormatBytes(total))
	return w.Flush()
}
