// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// System is a host on which actions are performed.
type System interface {
	// WriteFile replaces a file atomically and durably, creating its parent directories.
	WriteFile(f File) error
	// Delete removes a file durably. A missing file is not an error.
	Delete(path string) error
	// Run runs a command to completion and returns its output. An error includes the end of the output.
	Run(ctx context.Context, argv ...string) (string, error)
}

// Do performs the actions in order, and stops at the first failure. If report is not nil, it is called before each
// action, including NeedRestart.
func Do(ctx context.Context, sys System, actions []Action, report func(Action)) error {
	for _, a := range actions {
		if err := ctx.Err(); err != nil {
			return err
		}
		if report != nil {
			report(a)
		}
		var err error
		switch {
		case a.Kind == Write:
			err = sys.WriteFile(a.file)
		case a.Kind == Delete:
			err = sys.Delete(a.Target)
		case len(a.Command) > 0:
			_, err = sys.Run(ctx, a.Command...)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", strings.TrimSpace(string(a.Kind)+" "+a.Target), err)
		}
	}
	return nil
}

// Local is the local machine. The zero value is ready to use. Tests set Root as a prefix for all paths.
type Local struct{ Root string }

// WriteFile implements System.
func (l Local) WriteFile(f File) error {
	path := l.Root + f.Path
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { // only root writes under /etc
		return err
	}
	return statefile.WriteOwned(path, []byte(f.Text), statefile.Mine(f.Mode))
}

// Delete implements System.
func (l Local) Delete(path string) error {
	path = l.Root + path
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	if dir == l.Root+filepath.Dir(previousPath) { // remove the drop-in directory too, unless it holds other drop-ins
		if err := os.Remove(dir); err == nil {
			dir = filepath.Dir(dir)
		}
	}
	if path == l.Root+observerKeysPath { // remove the observers' home too, unless it holds other files
		for strings.HasPrefix(dir, l.Root+observerHome) && os.Remove(dir) == nil {
			dir = filepath.Dir(dir)
		}
	}
	return vfs.OS{}.SyncDir(dir)
}

// Run implements System.
func (l Local) Run(ctx context.Context, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_COLORS=0", "SYSTEMD_PAGER=")
	resident.Prefetch(cmd)
	out, err := cmd.CombinedOutput()
	if err != nil && ctx.Err() != nil { // more useful than "signal: killed"
		err = fmt.Errorf("it timed out: %w", context.Cause(ctx))
	}
	if err != nil {
		const most = 2048
		text := strings.TrimSpace(string(out[max(0, len(out)-most):]))
		return string(out), fmt.Errorf("%s: %w: %s", shell.Line(argv...), err, text)
	}
	return string(out), nil
}

// Observe gathers the state that MakePlan needs for the set.
func (l Local) Observe(ctx context.Context, set Set) (State, error) {
	s := State{Files: map[string]Installed{}, Units: map[string]UnitState{}, Sysctl: map[string]string{}}
	paths, names := []string{}, []string{journaldUnit}
	for _, f := range set.Files {
		paths = append(paths, f.Path)
	}
	if !set.part {
		mounts, err := filepath.Glob(l.Root + unitDir + "*.mount") // includes the units of removed disks
		if err != nil {
			return s, err
		}
		for _, m := range mounts {
			paths = append(paths, strings.TrimPrefix(m, l.Root))
		}
	}
	paths = append(paths, set.optional...)
	for _, path := range paths {
		f, err := l.readFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return s, err
		}
		s.Files[path] = f
		if name, ok := unitOf(path); ok && ours(f.Text) {
			names = append(names, name)
		}
	}
	for _, u := range set.Units {
		names = append(names, u.Name)
	}
	for _, v := range sysctls {
		b, err := os.ReadFile(l.Root + "/proc/sys/" + strings.ReplaceAll(v.name, ".", "/"))
		if err == nil {
			s.Sysctl[v.name] = strings.TrimSpace(string(b))
		}
	}
	s.Overridden = overridden(l.Root)
	_, err := user.Lookup(set.User)
	_, gerr := user.LookupGroup(set.User)
	s.User = err == nil && gerr == nil
	_, err = user.Lookup(observer.User)
	s.Observer = err == nil
	_, err = os.Stat(l.Root + runDir)
	s.RunDir = err == nil
	out, err := l.Run(ctx, append([]string{"systemctl", "show", "--timestamp=unix",
		"--property=Id,ActiveState,UnitFileState,NeedDaemonReload,ActiveEnterTimestamp", "--"}, names...)...)
	if err != nil {
		return s, err
	}
	s.Units, err = parseShow(out)
	return s, err
}

func (l Local) readFile(path string) (Installed, error) {
	b, err := os.ReadFile(l.Root + path)
	if err != nil {
		return Installed{}, err
	}
	fi, err := os.Stat(l.Root + path)
	if err != nil {
		return Installed{}, err
	}
	// systemd reports whole seconds, so a file written in the second that a unit started counts as loaded.
	return Installed{Text: string(b), Modified: fi.ModTime().Truncate(time.Second)}, nil
}

// parseShow parses the output of systemctl show: one block per unit, separated by empty lines.
func parseShow(out string) (map[string]UnitState, error) {
	units := map[string]UnitState{}
	for block := range strings.SplitSeq(strings.TrimSpace(out), "\n\n") {
		name := ""
		var u UnitState
		for l := range strings.Lines(block) {
			property, value, _ := strings.Cut(strings.TrimRight(l, "\n"), "=")
			switch property {
			case "Id":
				name = value
			case "ActiveState":
				u.Active = value == "active" || value == "activating" || value == "reloading"
			case "UnitFileState":
				u.Enabled = value == "enabled"
			case "NeedDaemonReload":
				u.NeedDaemonReload = value == "yes"
			case "ActiveEnterTimestamp":
				seconds, ok := strings.CutPrefix(value, "@")
				if !ok {
					continue // the unit was never active
				}
				n, err := strconv.ParseInt(seconds, 10, 64)
				if err != nil {
					return nil, fmt.Errorf("systemctl show: %s: %w", l, err)
				}
				u.Since = time.Unix(n, 0)
			}
		}
		if name != "" {
			units[name] = u
		}
	}
	return units, nil
}

// Version returns the version of systemd.
func Version(ctx context.Context, sys System) (int, error) {
	out, err := sys.Run(ctx, "systemctl", "--version")
	if err != nil {
		return 0, err
	}
	return parseVersion(out)
}

// parseVersion reads "systemd 252 (252.38-1~deb12u1)" and a line of features.
func parseVersion(out string) (int, error) {
	words := strings.Fields(out)
	if len(words) > 1 && words[0] == "systemd" {
		number, _, _ := strings.Cut(words[1], ".")
		number, _, _ = strings.Cut(number, "~") // 257~rc1
		if n, err := strconv.Atoi(number); err == nil {
			return n, nil
		}
	}
	return 0, fmt.Errorf("cannot parse the output of systemctl --version: %q", strings.TrimSpace(out))
}

// EngineLogDir holds the engine's log files.
const EngineLogDir = logDir
