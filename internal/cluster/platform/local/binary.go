// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const binaryPrefix = "holdfast-"

var errNotExecutable = errors.New("it is not an executable file")

func checkBinary(path string) error {
	fi, err := os.Stat(path)
	if err == nil && (!fi.Mode().IsRegular() || fi.Mode()&0o111 == 0) {
		err = errNotExecutable
	}
	if err != nil {
		return &problem.Cause{What: fmt.Sprintf("the holdfast binary %q cannot be run", path), Err: err,
			Next: build.InstallHint(runtime.GOARCH) + " Then set HOLDFAST_BINARY or the provider's binary to its path."}
	}
	return nil
}

// install copies a binary into the cluster's bin directory. The name is derived from the content, so a new build never
// overwrites a running binary.
func (l *Local) install(src string) (string, error) {
	path, err := installTo(l.binDir(), src)
	if err != nil {
		return "", l.failed("copy "+src+" to "+l.binDir(), err)
	}
	return path, nil
}

func installTo(dir, src string) (path string, err error) {
	in, err := os.Open(src)
	if err != nil {
		return "", err
	}
	defer func() { _ = in.Close() }() // read-only
	sum, err := build.SumOf(in)
	if err != nil {
		return "", err
	}
	source, err := in.Stat()
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, binaryPrefix+sum[:12])
	if fi, err := os.Stat(path); err == nil && fi.Size() == source.Size() {
		return path, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	out, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o755)
	if err != nil {
		return "", err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		_ = os.Remove(path + ".new") // it may have filled the disk; the next run retries the removal
		return "", err
	}
	return path, nil
}

// removeOldBinaries removes all copies that no process runs, except keep.
func (l *Local) removeOldBinaries(keep string) error {
	entries, err := os.ReadDir(l.binDir())
	if err != nil {
		return l.failed("read "+l.binDir(), err)
	}
	running, err := l.processes()
	if err != nil {
		return l.failed("list the processes", err)
	}
	used := map[string]bool{keep: true}
	for _, p := range running {
		used[p.exe] = true
	}
	for _, e := range entries {
		path := filepath.Join(l.binDir(), e.Name())
		if !strings.HasPrefix(e.Name(), binaryPrefix) || used[path] {
			continue
		}
		if err := os.Remove(path); err != nil {
			return l.failed("remove an old binary", err)
		}
	}
	return nil
}

// HasBinary implements platform.BinaryKeeper. Several copies remain only while an upgrade is incomplete.
func (l *Local) HasBinary(_ context.Context, sum string) bool {
	copies, err := filepath.Glob(filepath.Join(globQuote(l.binDir()), binaryPrefix+"????????????"))
	return err == nil && len(copies) == 1 && strings.HasPrefix(binaryPrefix+sum, filepath.Base(copies[0]))
}

// ReadBinary implements platform.BinaryReader. While an upgrade is incomplete, only the agent knows which copy is its own.
func (c communicator) ReadBinary(ctx context.Context) ([]byte, error) {
	copies, err := filepath.Glob(filepath.Join(globQuote(c.binDir), binaryPrefix+"????????????"))
	if err == nil && len(copies) == 1 {
		return os.ReadFile(copies[0])
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	st, err := c.agent.Status(ctx)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(c.binDir, fmt.Sprintf("%s%.12s", binaryPrefix, st.Agent.SHA256)))
}
