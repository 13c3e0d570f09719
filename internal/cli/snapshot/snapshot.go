// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/archive"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const snapshotHelp = `Save, inspect and restore snapshots of a cluster's data.

  $ holdfast snapshot save backup.snap
  $ holdfast snapshot inspect backup.snap
  $ holdfast snapshot verify backup.snap
  $ holdfast snapshot restore backup.snap
  $ holdfast snapshot backup                (to the cluster's backup destination)
  $ holdfast snapshot list                  (the backups there)
  $ holdfast snapshot fetch backup.snap     (the newest of them)`

var snapshotVerifyCommand = command.Command{
	Synopsis: "Verify a snapshot file",
	Usage:    "[options] FILE",
	Help: `Verifies all checksums of the file, without contacting a node. The exit status is 1 if the file is
corrupt or incomplete.

  $ holdfast snapshot verify backup.snap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		asJSON := flags.Bool("json", false, "print JSON")
		var identity archive.IdentityFile
		identity.Define(flags)
		return func(ctx context.Context, args []string) error {
			m, err := readSnapshot(ctx, args, identity, nil)
			if err != nil {
				return err
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, m)
			}
			keys := int64(0)
			for _, p := range m.Partitions {
				keys += p.Keys
			}
			fmt.Fprintf(env.Stdout, "Verified snapshot to index %d: %d keys of cluster %s, saved %s\n",
				m.Index, keys, m.Cluster, m.Created.Format("2006-01-02 15:04:05 MST"))
			return nil
		}
	},
}

// readSnapshot reads and verifies the whole file that is the command's only argument. If key is not nil, it is called
// with each key and its size.
func readSnapshot(ctx context.Context, args []string, identity archive.IdentityFile, key func(name string, size int)) (*offline.ArchiveMeta, error) {
	if len(args) != 1 {
		return nil, command.Usage("expected one FILE, got %d", len(args))
	}
	f, err := os.Open(args[0])
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only
	m, _, err := checkSnapshot(ctx, f, identity, func(r io.ReadSeeker) (*offline.ArchiveMeta, error) { return offline.ReadArchive(r, key) })
	return m, err
}

// checkSnapshot verifies a file with the given function, and returns its plaintext.
func checkSnapshot(ctx context.Context, f *os.File, identity archive.IdentityFile, verify func(io.ReadSeeker) (*offline.ArchiveMeta, error)) (*offline.ArchiveMeta, *io.SectionReader, error) {
	plain, err := identity.Decrypt(f)
	if err != nil {
		return nil, nil, err
	}
	file := command.Interruptible(ctx, plain)
	m, err := verify(file)
	if err != nil && isConsulFile(file) {
		return nil, nil, &problem.Cause{What: f.Name() + " cannot be read", Why: "it is a Consul snapshot", Next: "Load it with `holdfast import`.", Err: err}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return m, plain, nil
}

// isConsulFile reports whether a file is a Consul snapshot or export.
func isConsulFile(f io.ReadSeeker) bool {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return false
	}
	return consuldata.Read(f, func(consuldata.Entry) error { return nil }) == nil
}
