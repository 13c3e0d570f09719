// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const giveUp = "To delete the cluster and its data, set deletion_protection = false and apply, then run terraform destroy."

// errLost is returned for a disk that was there once and may have held data.
var errLost = errors.New("the disk is missing")

// volume is one disk of one node.
type volume struct {
	node, name string
	disk       diskRecord
	image      string // the file below it; empty for a plain directory
	point      string // where it is mounted, or the directory itself
	fstab      string
}

func (v volume) lost(path, next string) error {
	return &problem.Cause{
		What: fmt.Sprintf("node %s has lost its disk %s", v.node, v.name),
		Err:  fmt.Errorf("%w: %s does not exist, and it may have held data", errLost, path),
		Next: next,
	}
}

// missing reports whether the file of the disk is gone.
func (v volume) missing() (bool, error) { return absent(v.fstab, v.image) }

// remakes tells whether the image of a disk is gone, and is to be made anew. The others have what was acknowledged: the
// agent makes the store anew, and the server joins its cluster as a new one. kept says why they may not.
func (v volume) remakes(kept string) (bool, error) {
	gone, err := v.missing()
	if err != nil || !gone {
		return false, err
	}
	if used, err := loopsOf(v.image); err != nil {
		return false, err
	} else if len(used) > 0 {
		next := fmt.Sprintf("Its data is still in %s, and will be lost once that is unmounted. ", used[0].path())
		if kept != "" {
			return false, v.lost(v.image, next+"The disk is not recreated: "+kept+". Save the keys while the engines run: holdfast snapshot save. "+giveUp)
		}
		return false, v.lost(v.image, next+fmt.Sprintf("The other nodes have it, too: stop the engine (curl -X POST --unix-socket %s http://agent/v1/engine/stop), unmount %s, and apply again.",
			filepath.Join(filepath.Dir(v.point), "agent.sock"), v.point))
	}
	if kept != "" {
		return false, v.lost(v.image, "Restore it. It is not recreated: "+kept+". "+platform.RestoreAdvice+" "+giveUp)
	}
	return true, nil
}

// anew says what becomes of a disk that is made anew.
func (v volume) anew() string {
	if v.name == "side" {
		return "its side disk is lost: creating a blank one"
	}
	return fmt.Sprintf("the store of %s is lost with its disk %s: a blank one is created, and the server rejoins", v.node, v.name)
}

// remakeImage makes the image of a disk anew that is gone.
func (v volume) remakeImage(ctx context.Context, kept string, say say) error {
	if anew, err := v.remakes(kept); err != nil || !anew {
		return err
	}
	say("node %s: %s", v.node, v.anew())
	return v.makeImage(ctx, say)
}

func (v volume) checkDirectory() error {
	if _, err := os.Stat(v.point); errors.Is(err, os.ErrNotExist) {
		return v.lost(v.point, "Restore it. If it is lost and the other nodes are a majority, create an empty directory there and apply again for instructions to recreate the store. "+giveUp)
	} else if err != nil {
		return err
	}
	return nil
}

// makeDirectory makes the disk of who is not root.
func (v volume) makeDirectory(say say) error {
	if _, err := os.Stat(v.point); err == nil {
		return nil
	}
	if err := os.MkdirAll(v.point, 0o700); err != nil {
		return err
	}
	say("node %s: created the directory of disk %s", v.node, v.name)
	return syncDir(filepath.Dir(v.point))
}

// makeImage makes a formatted image, unless there is one. It is formatted under
// a name of its own that no other run uses: an image that has its final name may hold data.
func (v volume) makeImage(ctx context.Context, say say) error {
	if _, err := os.Stat(v.image); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(v.image), 0o700); err != nil {
		return err
	}
	if err := v.removeUnfinished(); err != nil {
		return err
	}
	next := v.image + "." + rand.Text() + ".new"
	f, err := os.OpenFile(next, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // synced below
	if err := f.Truncate(v.disk.SizeBytes); err != nil {
		return fmt.Errorf("create a sparse file of %d bytes: %w", v.disk.SizeBytes, err)
	}
	say("node %s: formatting disk %s with %s", v.node, v.name, v.disk.FileSystem)
	if err := v.format(ctx, next); err != nil {
		if ctx.Err() != nil { // mkfs was killed: that says nothing of the disk
			return context.Cause(ctx)
		}
		return &problem.Cause{What: fmt.Sprintf("node %s: disk %s cannot be formatted", v.node, v.name), Err: err,
			Next: "Fix the cause, or choose another size or file system, and apply again."}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(next, v.image); err != nil {
		return err
	}
	say("node %s: created disk %s, %d MiB of %s", v.node, v.name, v.disk.SizeBytes>>20, v.disk.FileSystem)
	return syncDir(filepath.Dir(v.image))
}

// removeUnfinished removes what a killed run was formatting. Its mkfs may live on:
// it writes to a file without a name then.
func (v volume) removeUnfinished() error {
	left, err := filepath.Glob(globQuote(v.image) + ".*.new")
	if err != nil {
		return err
	}
	for _, path := range left {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// globQuote takes the meaning from the characters of path that Glob knows.
func globQuote(path string) string {
	return strings.NewReplacer("\\", "\\\\", "*", "\\*", "?", "\\?", "[", "\\[").Replace(path)
}

// format runs mkfs on a new file. The file reads as zeros, which mkfs is told:
// inode tables and journal need no writing, neither now nor in the background
// after the mount, where it would disturb what is measured.
func (v volume) format(ctx context.Context, path string) error {
	if v.disk.FileSystem == "xfs" {
		return run(ctx, "mkfs.xfs", "-q", "-K", "-f", path)
	}
	// A store holds few files: an inode per MiB is plenty. A small journal
	// has touched all of its blocks soon, so that the sparse file below grows no more for it.
	args := []string{"-q", "-F", "-b", "4096", "-m", "0", "-N", fmt.Sprint(max(v.disk.SizeBytes>>20, 4096))}
	if v.disk.SizeBytes >= 1<<30 {
		args = append(args, "-J", "size=32")
	}
	err := run(ctx, "mkfs.ext4", append(args, "-E", "nodiscard,assume_storage_prezeroed=1", path)...)
	if err == nil || ctx.Err() != nil {
		return err
	}
	// e2fsprogs before 1.47 does not know that option.
	if old := run(ctx, "mkfs.ext4", append(args, "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", path)...); old != nil {
		return errors.Join(err, old)
	}
	return nil
}

// run runs a tool, with what it said in the error.
func run(ctx context.Context, name string, args ...string) error {
	path, err := tool(name)
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, path, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// tool finds a command in PATH, or where administrators' commands are.
func tool(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err == nil {
		return path, nil
	}
	for _, dir := range []string{"/usr/sbin", "/sbin", "/usr/local/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", err
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
