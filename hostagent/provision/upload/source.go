// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Source is the local files of one step. It keeps no file open, and is safe for concurrent use.
type Source struct {
	// Sum is the SHA-256 of the manifest.
	Sum string

	manifest Manifest
	encoded  []byte
	local    []string // the path of each entry
}

// Sources has the sources of steps, by name.
type Sources map[string]*Source

// ErrChanged is wrapped in the error for local files that differ from those of the plan.
var ErrChanged = errors.New("its local files have changed since the plan was created")

// ReadAll is Read for those of the steps that upload something.
func ReadAll(ctx context.Context, steps []agentapi.Step) (Sources, error) {
	all := Sources{}
	for _, s := range steps {
		if !s.Uploads() {
			continue
		}
		source, err := Read(ctx, s)
		if err != nil {
			return nil, err
		}
		all[s.Name] = source
	}
	return all, nil
}

// Pin returns a copy of steps in which each has the sum of its source.
func (all Sources) Pin(steps []agentapi.Step) []agentapi.Step {
	steps = slices.Clone(steps)
	for i, s := range steps {
		if source := all[s.Name]; source != nil {
			steps[i].SHA256 = source.Sum
		}
	}
	return steps
}

// Read hashes the local files of a step. If the step has a sum already, they must match it. The error matches
// fs.ErrNotExist if a file is missing.
func Read(ctx context.Context, s agentapi.Step) (*Source, error) {
	r := reader{copier: newCopier()}
	var err error
	if s.File != nil {
		err = r.addSource(ctx, s.File)
	} else {
		err = r.addScripts(ctx, s.Shell.Scripts)
	}
	if err != nil {
		return nil, &problem.Cause{What: "the local files of step " + s.Name + " cannot be read", Err: err, Next: "Correct the path or the files."}
	}
	source := &Source{manifest: r.manifest, encoded: r.manifest.encode(), local: r.local}
	if len(source.encoded) > maxManifest {
		return nil, &problem.Cause{What: "step " + s.Name + " uploads too much", Why: "the list of its files exceeds " + mebibytes(maxManifest), Next: "Upload an archive."}
	}
	source.Sum = sumOf(source.encoded)
	if s.SHA256 != "" && s.SHA256 != source.Sum {
		return nil, &problem.Cause{What: "step " + s.Name + " cannot run", Err: ErrChanged, Next: "Plan again, and apply the new plan."}
	}
	return source, nil
}

// terraformFiles mark a working directory of Terraform. It has secrets, and changes between every plan and its apply.
var terraformFiles = []string{".terraform", "terraform.tfstate", "terraform.tfstate.d", ".terraform.tfstate.lock.info"}

// A reader builds the manifest of local files.
type reader struct {
	copier copier
	// mode replaces the modes of the files, unless it is 0.
	mode     fs.FileMode
	manifest Manifest
	local    []string
}

// addScripts names each script by its position.
func (r *reader) addScripts(ctx context.Context, scripts []string) error {
	r.mode = 0o700
	for i, script := range scripts {
		if err := r.addFile(ctx, strconv.Itoa(i), script); err != nil {
			return err
		}
	}
	return nil
}

// addSource follows Packer's rules for final slashes. A directory is created in the path, unless a slash selects its content.
// A file becomes the path, unless a slash marks that as a directory.
func (r *reader) addSource(ctx context.Context, f *agentapi.FileStep) error {
	if f.Mode != "" {
		mode, err := strconv.ParseUint(f.Mode, 8, 9)
		if err != nil {
			return fmt.Errorf("mode: %w", err)
		}
		r.mode = fs.FileMode(mode)
	}
	info, err := os.Stat(f.Source)
	if err != nil {
		return err
	}
	_, name := filepath.Split(f.Source)
	switch {
	case !utf8.ValidString(name):
		return fmt.Errorf("the name of %q is not UTF-8", f.Source)
	case info.IsDir() && (name == "" || name == "." || name == ".."):
		return r.addDirectory(ctx, ".", ".", f.Source, info)
	case info.IsDir():
		return r.addDirectory(ctx, name, ".", f.Source, info)
	case strings.HasSuffix(f.Path, "/"):
		return r.addFile(ctx, name, f.Source)
	}
	return r.addFile(ctx, ".", f.Source)
}

func (r *reader) add(e Entry, local string) error {
	if len(r.manifest) == MaxEntries {
		return fmt.Errorf("a step uploads at most %d files and directories, so use an archive", MaxEntries)
	}
	r.manifest = append(r.manifest, e)
	r.local = append(r.local, local)
	return nil
}

// addDirectory adds a directory with all that it contains. inSource is its path relative to the step's source.
func (r *reader) addDirectory(ctx context.Context, name, inSource, local string, info fs.FileInfo) error {
	if err := r.add(Entry{Name: name, Kind: Directory, Mode: modeOf(info.Mode(), r.mode)}, local); err != nil {
		return err
	}
	entries, err := os.ReadDir(local)
	if err != nil {
		return err
	}
	for _, e := range entries {
		// filepath.Join would resolve ".." in the source without regard to symbolic links.
		below := strings.TrimSuffix(local, "/") + "/" + e.Name()
		if err := r.addEntry(ctx, path.Join(name, e.Name()), path.Join(inSource, e.Name()), below, e); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) addEntry(ctx context.Context, name, inSource, local string, e fs.DirEntry) error {
	switch {
	case !utf8.ValidString(name):
		return fmt.Errorf("the name of %q is not UTF-8", local)
	case slices.Contains(terraformFiles, e.Name()):
		return fmt.Errorf("the source contains %s, which may hold Terraform's state, so move the files to upload into a directory of their own", local)
	case e.IsDir():
		info, err := e.Info()
		if err != nil {
			return err
		}
		return r.addDirectory(ctx, name, inSource, local, info)
	case e.Type()&fs.ModeSymlink != 0:
		return r.addLink(ctx, name, inSource, local)
	}
	return r.addFile(ctx, name, local)
}

// addLink keeps a link that can mean the same on the machine. A relative one that leaves the source cannot, so the file
// to which it leads takes its place.
func (r *reader) addLink(ctx context.Context, name, inSource, local string) error {
	target, err := os.Readlink(local)
	if err != nil {
		return err
	}
	target = filepath.ToSlash(target)
	switch {
	case !utf8.ValidString(target):
		return fmt.Errorf("the target of the link %s is not UTF-8", local)
	case path.IsAbs(target), fs.ValidPath(path.Join(path.Dir(inSource), target)):
		return r.add(Entry{Name: name, Kind: Link, Content: target}, local)
	}
	if err := r.addFile(ctx, name, local); err != nil {
		return fmt.Errorf("the link %s leaves the source, so it must lead to a file: %w", local, err)
	}
	return nil
}

func (r *reader) addFile(ctx context.Context, name, local string) error {
	info, err := os.Stat(local) // opening a named pipe would block
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", local)
	}
	f, err := openLocal(local)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	sum, err := r.copier.sum(ctx, io.Discard, f, info.Size())
	if err != nil {
		return fmt.Errorf("read %s: %w", local, err)
	}
	return r.add(Entry{Name: name, Kind: File, Mode: modeOf(info.Mode(), r.mode), Size: info.Size(), Content: sum}, local)
}

// openLocal opens a regular file for reading. With O_NONBLOCK, package os omits the four system calls that set and clear it.
func openLocal(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// modeOf returns the permissions on the machine. given is the step's mode, or 0. Of the local mode, only two facts count: whether
// it is executable, and whether others can read it. The rest depends on the umask of a checkout, and would change the sum.
func modeOf(local, given fs.FileMode) fs.FileMode {
	mode := given
	if given == 0 {
		mode = 0o644
		if local&0o100 != 0 {
			mode = 0o755
		}
		if local&0o004 == 0 {
			mode &= 0o700
		}
	}
	if local.IsDir() { // a user who may read the files may enter it
		return mode | 0o700 | (mode&0o044)>>2
	}
	return mode
}
