// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// maxListingBytes is the maximum size of a file listing, in bytes. An acceptable file system has a much shorter listing.
const maxListingBytes = 64 << 10

// listEnd is the last line of a complete listing. unlisted is the placeholder for the entries that an incomplete
// listing lacks.
const (
	listEnd  = "end"
	unlisted = "files that could not be listed"
)

// parseListing returns the entries that find printed. A file system with an incomplete listing is never empty.
func parseListing(text string) (entries []string) {
	text, complete := strings.CutSuffix("\n"+text, "\n"+listEnd+"\n")
	for name := range strings.SplitSeq(text, "\n") {
		if name != "" {
			entries = append(entries, strings.TrimPrefix(name, "./"))
		}
	}
	if !complete {
		entries = append(entries, unlisted)
	}
	return entries
}

// peek reads the identity of the store on an unmounted device, and lists the top levels of its file system. It does not
// write: the journal is not replayed and the mount time is not updated. The mount is in a private namespace and
// disappears when the child process exits.
func peek(ctx context.Context, w Disk, device string) (id store.Identity, entries []string, err error) {
	dir, err := os.MkdirTemp("", "holdfast-peek-") // mode 0700
	if err != nil {
		return store.Identity{}, nil, err
	}
	defer func() { err = errors.Join(err, os.Remove(dir)) }()
	options := "ro,nodev,nosuid,noexec,noload"
	if w.FSType == XFS {
		options = "ro,nodev,nosuid,noexec,norecovery"
	}
	// The script prints the identity, a NUL byte, and the file names relative to the file system's root.
	const script = `mount -t "$1" -o "$2" "$3" "$4" && cd "$4" && if [ -e "$5" ]; then cat "./$5"; fi && printf '\000' && { find . -mindepth 1 -maxdepth "$6" && echo ` + listEnd + `; } | head -c "$7"`
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", script, "peek", w.FSType, options, device, dir,
		filepath.Join(w.StoreDir, store.FileName), strconv.Itoa(w.depth()), strconv.Itoa(maxListingBytes))
	cmd.Env = toolEnv
	cmd.WaitDelay = time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	resident.Prefetch(cmd)
	out, err := cmd.Output()
	if err != nil {
		return store.Identity{}, nil, fmt.Errorf("looking into %s: %w: %s", device, err, bytes.TrimSpace(stderr.Bytes()))
	}
	out, names, _ := bytes.Cut(out, []byte{0})
	entries = parseListing(string(names))
	if len(out) == 0 {
		return store.Identity{}, entries, store.ErrNoIdentity
	}
	file := filepath.Join(dir, store.FileName) // in this process's namespace, the directory is empty
	if err := os.WriteFile(file, out, 0o600); err != nil {
		return store.Identity{}, entries, err
	}
	defer func() { err = errors.Join(err, os.Remove(file)) }()
	id, err = store.Read(dir)
	return id, entries, err
}
