// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package debug

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var debugLogVerifyCommand = command.Command{
	Synopsis: "Verify the raft log of a stopped engine",
	Usage:    "[options] PATH",
	Help: `Verifies that indexes are contiguous, terms never decrease, every entry decodes, the backend's
checksums match, and every range matches the leader's checkpoint (raft_logstore.verification).
PATH is the directory of one partition in a store. The log is not modified. The exit status is 1 if
it is corrupt.

  $ holdfast debug log verify /data/1/raft/default
  $ holdfast debug log verify -json /data/1/raft/default`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		asJSON := flags.Bool("json", false, "print JSON")
		return func(ctx context.Context, args []string) error {
			path, err := logPath(args)
			if err != nil {
				return err
			}
			v, err := verifyLog(ctx, path)
			if err != nil {
				return err
			}
			if *asJSON {
				err = command.PrintJSON(env.Stdout, v)
			} else {
				err = v.print(env.Stdout)
			}
			return errors.Join(err, v.err())
		}
	},
}

// verifiedLog is the result of verifying a log.
type verifiedLog struct {
	Path    string `json:"path"`
	Backend string `json:"backend"`
	OK      bool   `json:"ok"`
	// Snapshot is the last index of the newest snapshot in the log's directory.
	Snapshot uint64         `json:"snapshot"`
	Log      verify.Summary `json:"log"`
	// Damage lists the failures of the backend's own checksums. TornBytes counts the bytes after the last valid batch.
	Damage    []string `json:"damage"`
	TornBytes int64    `json:"torn_bytes"`
	// ArmedSides lists the side disks that may hold entries missing from the log.
	ArmedSides []string `json:"armed_sides"`
}

func verifyLog(ctx context.Context, path string) (v *verifiedLog, err error) {
	r, err := openLog(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	v = &verifiedLog{Path: path, Backend: string(r.Backend()), Damage: []string{}}
	if v.ArmedSides, err = armedSides(path); err != nil {
		return nil, err
	}
	if v.Snapshot, err = newestSnapshot(path); err != nil {
		return nil, err
	}
	decode := func(l *raft.Log) error {
		_, err := decodeEntry(l)
		return err
	}
	if v.Log, err = verify.Check(ctx, r, verify.CheckOptions{Snapshot: v.Snapshot, Decode: decode}); err != nil {
		return nil, err
	}
	damage, torn, err := r.Scan()
	if err != nil {
		return nil, err
	}
	for _, d := range damage {
		v.Damage = append(v.Damage, d.Error())
	}
	v.TornBytes = torn
	v.OK = v.Log.Found == 0 && len(v.Damage) == 0
	return v, nil
}

func armedSides(path string) ([]string, error) {
	sides, err := failover.Armed(path)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, cannotRead(err)
	}
	if err != nil {
		return nil, &problem.Cause{What: "cannot determine which side disks the log failed over to", Why: err.Error(),
			Next: "Some entries may exist only on a side disk. Nothing was changed; the engine reports what is missing when it starts."}
	}
	return append([]string{}, sides...), nil
}

// sidesNote returns the warning that the log may be incomplete.
func sidesNote(sides []string) string {
	return "the newest entries may exist only on " + strings.Join(sides, " and ") + "; the engine replays them at its next start"
}

func (v *verifiedLog) print(out io.Writer) error {
	w := command.NewTable(out)
	row := func(name, format string, args ...any) { w.Printf(name+"\t"+format+"\n", args...) }
	row("Log", "%s (%s)", v.Path, v.Backend)
	if l := &v.Log; l.First == 0 {
		row("Entries", "none")
	} else {
		row("Entries", "%d to %d: %d with %d bytes, terms %d to %d", l.First, l.Last, l.Entries, l.Bytes, l.FirstTerm, l.LastTerm)
	}
	if v.Snapshot > 0 {
		row("Snapshot", "up to entry %d", v.Snapshot)
	}
	row("Checkpoints", "%d: %d ranges match what the leader wrote%s", v.Log.Checkpoints, v.Log.RangesOK, skippedText(v.Log.Skipped))
	row("Not covered", "%d entries, which have no comparable checkpoint", v.Log.Unchecked)
	if v.TornBytes > 0 {
		row("Note", "%d bytes follow the last valid batch: a crash interrupted a write, or the last batch is damaged", v.TornBytes)
	}
	if len(v.ArmedSides) > 0 {
		row("Note", "the engine did not stop cleanly: %s", sidesNote(v.ArmedSides))
	}
	for _, d := range v.Damage {
		row("DAMAGED", "%s", d)
	}
	for _, f := range v.Log.Findings {
		row("DAMAGED", "%s", f.Text)
	}
	if more := v.Log.Found - uint64(len(v.Log.Findings)); more > 0 {
		row("DAMAGED", "and %d more", more)
	}
	if v.OK {
		row("Result", "OK")
	}
	return w.Flush()
}

func skippedText(skipped map[verify.Reason]uint64) string {
	var parts []string
	for _, r := range slices.Sorted(maps.Keys(skipped)) {
		parts = append(parts, fmt.Sprintf("%d %s", skipped[r], strings.ReplaceAll(string(r), "_", " ")))
	}
	if len(parts) == 0 {
		return ""
	}
	return ", skipped: " + strings.Join(parts, ", ")
}

// err returns an error if the log is corrupt.
func (v *verifiedLog) err() error {
	if v.OK {
		return nil
	}
	return &problem.Cause{What: "the log is damaged", Why: fmt.Sprintf("%d problems found in %s", v.Log.Found+uint64(len(v.Damage)), v.Path),
		Next: "Keep this log: it holds the server's vote, and may have the last copy of some writes. Check the disk. " +
			"The engine repairs a corrupt file from the other servers when it starts. " +
			"If the problem remains and they have a leader, run holdfast operator reset-server."}
}
