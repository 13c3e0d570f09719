// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package entrypoint

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// What tools/image puts into the variant consul.
const (
	variantVariable = "HOLDFAST_IMAGE_VARIANT"
	reaper          = "/usr/bin/dumb-init"
	sideDir         = "/consul/side"
	defaultUID      = "100"
	defaultGID      = "1000"
)

// InConsulVariant reports whether the image is the one that starts as root, whose lines must be started with Launch.
func InConsulVariant(getenv func(string) string) bool { return getenv(variantVariable) == "consul" }

// An account is what the program runs as after root is dropped.
type account struct {
	uid, gid int
	// lowPorts keeps the capability to listen on ports below 1024.
	lowPorts bool
}

// Launch replaces the process with the line's program, below an init process that reaps the orphans of script checks. Root
// first gives a node its volumes, and becomes the image's user. As in Consul's image, other programs keep root. Launch
// returns only if it fails.
func (l Line) Launch(warnings io.Writer) error {
	_, unmanaged := os.LookupEnv("CONSUL_DISABLE_PERM_MGMT")
	name := filepath.Base(l.Program)
	own := name == profile.ConsulName || name == "holdfast"
	if own && !unmanaged && os.Geteuid() == 0 {
		if err := l.dropRoot(warnings); err != nil {
			return err
		}
	}
	if os.Getpid() == 1 {
		l = Line{reaper, append([]string{"--", l.Program}, l.Args...)}
	}
	return l.Exec()
}

func (l Line) dropRoot(warnings io.Writer) error {
	a, err := configuredAccount()
	if err != nil {
		return err
	}
	for _, dir := range l.volumes(os.Getenv) {
		if err := a.own(dir); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may be unused, or writable anyway
			fmt.Fprintf(warnings, "Warning: %s keeps its owner: %v\n", dir, err)
		}
	}
	if err := a.become(); err != nil {
		return &problem.Cause{
			What: "the container cannot drop root", Why: err.Error(), Err: err,
			Next: fmt.Sprintf("Run it with --user %d:%d, or keep its default capabilities.", a.uid, a.gid),
		}
	}
	return nil
}

func configuredAccount() (a account, err error) {
	_, a.lowPorts = os.LookupEnv("CONSUL_ALLOW_PRIVILEGED_PORTS")
	a.uid, err = numericID("CONSUL_UID", defaultUID)
	if err != nil {
		return a, err
	}
	a.gid, err = numericID("CONSUL_GID", defaultGID)
	return a, err
}

func numericID(variable, fallback string) (int, error) {
	text := cmp.Or(os.Getenv(variable), fallback)
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, &problem.Cause{
			What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: not a numeric ID", variable, text),
			Next: "Set it to a number, or unset it.",
		}
	}
	return int(id), nil
}

// volumes returns the directories that the line's node must own. They may not exist.
func (l Line) volumes(getenv func(string) string) []string {
	selected, args, err := profile.Select(filepath.Base(l.Program), l.Args)
	if err != nil || !startsNode(selected, args) { // the command reports the error
		return nil
	}
	dirs := []string{dataDir(getenv), sideDir}
	named := dataDirFlag(args)
	if named != "" {
		dirs = append(dirs, named)
	}
	return dirs
}

// dataDirFlag returns the last value of -data-dir.
func dataDirFlag(args []string) (dir string) {
	for i, arg := range args {
		name, value, joined := strings.Cut(arg, "=")
		switch {
		case name != "-data-dir" && name != "--data-dir":
		case joined:
			dir = value
		case i+1 < len(args):
			dir = args[i+1]
		}
	}
	return dir
}

// isEmpty reports whether a directory has at most hidden files, such as .gitkeep.
func isEmpty(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		hidden := strings.HasPrefix(e.Name(), ".") && e.Type().IsRegular()
		return !hidden && e.Name() != "lost+found"
	})
}

// own gives the account an empty directory. Any other may be in use by its owner. It follows no link, which the node could have
// created before a restart.
func (a account) own(dir string) error {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	info, err := os.Lstat(resolved)
	switch {
	case err != nil || a.owns(info):
		return err
	case resolved != filepath.Clean(dir):
		return errors.New("its path has a symbolic link")
	case !info.IsDir() || !isEmpty(resolved):
		return errors.New("it is not an empty directory")
	}
	return os.Lchown(resolved, a.uid, a.gid)
}
