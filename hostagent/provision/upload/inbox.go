// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/capacity"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Inbox is the directory in which the files of one step wait until it runs. It has no lock, because a transfer whose
// sender has vanished would hold it. A call of Receive may make concurrent calls fail, but never makes them use a wrong content.
type Inbox string

const (
	manifestName   = "manifest"
	incomingPrefix = "incoming-"
	receivedPrefix = "received-"

	// reserve is the space that an upload leaves free for the machine's logs and records.
	reserve = 64 << 20
)

// ErrNotUploaded is wrapped in the error of a step whose files have not reached the machine.
var ErrNotUploaded = errors.New("its files have not been uploaded")

// Receive stores the files of a stream durably. It returns the indexes of those that are still missing, because they are
// neither in the inbox nor at the destination. If it fails, the files that have arrived whole are kept.
func (in Inbox) Receive(ctx context.Context, stream io.Reader, to Destination) (missing []int, err error) {
	r := bufio.NewReaderSize(stream, bufferSize)
	m, encoded, err := readManifest(r)
	if err != nil {
		return nil, err
	}
	if err := in.open(m, encoded); err != nil {
		return nil, err
	}
	if _, err := r.Peek(1); !errors.Is(err, io.EOF) {
		if err := in.store(func(b *batch) error { return b.addStream(ctx, m, r) }); err != nil {
			return nil, err
		}
	}
	missing, err = in.lacking(ctx, m, to)
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	_, free, err := capacity.Disk(string(in))
	if needed := m.bytesOf(missing) + reserve; err == nil && needed > free {
		return nil, &problem.Cause{What: "the upload does not fit on the machine",
			Why: fmt.Sprintf("it needs %s in %s, which has %s free", mebibytes(needed), in, mebibytes(free)), Next: "Free some space, or use a larger boot disk."}
	}
	return missing, err
}

// open makes m the inbox's manifest, and deletes what it does not need.
func (in Inbox) open(m Manifest, encoded []byte) error {
	if err := (vfs.OS{}).MkdirAll(string(in)); err != nil {
		return err
	}
	unfinished, err := in.batches(incomingPrefix)
	if err != nil {
		return err
	}
	for _, dir := range unfinished {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	name := filepath.Join(string(in), manifestName)
	if had, err := os.ReadFile(name); err == nil && bytes.Equal(had, encoded) {
		return nil
	}
	unneeded, err := in.stored()
	if err != nil {
		return err
	}
	for _, e := range m {
		delete(unneeded, e.Content)
	}
	for sum, dir := range unneeded {
		if err := os.Remove(dir + "/" + sum); err != nil {
			return err
		}
	}
	return vfs.WriteFileAtomic(vfs.OS{}, name, encoded)
}

// manifest returns the manifest with the given sum.
func (in Inbox) manifest(sum string) (Manifest, error) {
	f, err := os.Open(filepath.Join(string(in), manifestName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotUploaded
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only
	m, encoded, err := readManifest(f)
	if err == nil && sumOf(encoded) != sum {
		return nil, ErrNotUploaded
	}
	return m, err
}

func (in Inbox) batches(prefix string) (dirs []string, err error) {
	entries, err := os.ReadDir(string(in))
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			dirs = append(dirs, filepath.Join(string(in), e.Name()))
		}
	}
	return dirs, err
}

// stored returns the directory of each file in the inbox, by its sum, which is also its name.
func (in Inbox) stored() (map[string]string, error) {
	dirs, err := in.batches(receivedPrefix)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, dir := range dirs {
		d, err := os.Open(dir)
		if err != nil {
			return nil, err
		}
		sums, err := d.Readdirnames(0)
		if err = errors.Join(err, d.Close()); err != nil {
			return nil, err
		}
		for _, sum := range sums {
			all[sum] = dir
		}
	}
	return all, nil
}

// lacking returns the indexes of the files that the machine does not have, one for each content.
func (in Inbox) lacking(ctx context.Context, m Manifest, to Destination) (missing []int, err error) {
	stored, err := in.stored()
	if err != nil {
		return nil, err
	}
	t := to.tree(m)
	defer t.close()
	listed := map[string]bool{}
	for i, e := range m {
		if e.Kind != File || stored[e.Content] != "" || listed[e.Content] {
			continue
		}
		_, has, err := t.holds(ctx, e)
		if err != nil {
			return nil, err
		}
		if !has {
			listed[e.Content] = true
			missing = append(missing, i)
		}
	}
	return missing, nil
}

// Complete copies the files into the inbox that were not sent because the destination has them. An earlier step may then
// delete or change the destination. It does nothing if the inbox is not for the manifest with the given sum, or if the disk
// lacks the space. If a file is then lost, Place reports it, and the next transfer sends it.
func (in Inbox) Complete(ctx context.Context, sum string, to Destination) error {
	m, err := in.manifest(sum)
	if errors.Is(err, ErrNotUploaded) { // Place reports it
		return nil
	}
	if err != nil {
		return err
	}
	stored, err := in.stored()
	if err != nil {
		return err
	}
	var absent []int
	for i, e := range m {
		if e.Kind == File && stored[e.Content] == "" {
			absent = append(absent, i)
		}
	}
	if _, free, err := capacity.Disk(string(in)); err != nil || m.bytesOf(absent)+reserve > free {
		return err
	}
	t := to.tree(m)
	defer t.close()
	return in.store(func(b *batch) error {
		for _, i := range absent {
			if b.has[m[i].Content] {
				continue
			}
			if err := b.addFrom(ctx, t, m[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// Files returns the paths in the inbox of all files of the manifest with the given sum, in its order.
func (in Inbox) Files(sum string) (paths []string, err error) {
	m, err := in.manifest(sum)
	if err != nil {
		return nil, err
	}
	stored, err := in.stored()
	if err != nil {
		return nil, err
	}
	for _, e := range m {
		if stored[e.Content] == "" {
			return nil, ErrNotUploaded
		}
		paths = append(paths, stored[e.Content]+"/"+e.Content)
	}
	return paths, nil
}
