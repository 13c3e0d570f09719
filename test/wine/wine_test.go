// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package wine

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/sandbox"
	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// programsVariable names the directory with holdfast.exe and with test binaries for Windows.
	programsVariable = "HOLDFAST_WINDOWS_PROGRAMS"
	rootVariable     = "WINE_ROOT"
	deadline         = 3 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv(programsVariable) == "" || os.Geteuid() != 0 || sandbox.Inside() {
		os.Exit(m.Run())
	}
	root, err := vm.Cached(context.Background(), "wine-trixie", func(ctx context.Context, work string) error {
		return vm.Run(ctx, "mmdebstrap", "--quiet", "--variant=essential", "--format=directory", "--include=wine,wine64",
			"--dpkgopt=path-exclude=/usr/share/man/*", "--dpkgopt=path-exclude=/usr/share/doc/*", "--dpkgopt=path-exclude=/usr/share/locale/*",
			"trixie", filepath.Join(work, "made"))
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "installing Wine:", err)
		os.Exit(1)
	}
	os.Exit(sandbox.Run(m, rootVariable+"="+root))
}

// onDrive returns the path in Linux of a file on drive C:.
func onDrive(name ...string) string {
	return filepath.Join(os.Getenv(rootVariable), "tmp/prefix/drive_c", filepath.Join(name...))
}

// boot creates drive C:, with the programs in C:\bin. It also keeps Wine's server running between programs.
var boot = sync.OnceValue(func() error {
	root := os.Getenv(rootVariable)
	for point, source := range map[string]string{"proc": "/proc", "dev": "/dev", "tmp": os.TempDir()} {
		if err := syscall.Mount(source, filepath.Join(root, point), "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
			return fmt.Errorf("mount %s: %w", point, err)
		}
	}
	// It has no output, because the daemons that it starts would keep a pipe open.
	if err := inRoot("/", "/bin/sh", "-c", "mkdir $WINEPREFIX && wineserver --persistent && wineboot --init").Run(); err != nil {
		return fmt.Errorf("wineboot: %w", err)
	}
	if err := os.CopyFS(onDrive("bin"), os.DirFS(os.Getenv(programsVariable))); err != nil {
		return err
	}
	return os.Link(onDrive("bin/holdfast.exe"), onDrive("bin/consul.exe"))
})

func needWine(t *testing.T) {
	t.Helper()
	if !sandbox.Inside() {
		t.Skip("requires root and the binary for Windows; run make test-long SUITE=wine")
	}
	if err := boot(); err != nil {
		t.Fatal(err)
	}
}

func inRoot(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=/usr/bin", "WINEPREFIX=/tmp/prefix", "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree=;mshtml="} // no downloads of Mono and Gecko
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: os.Getenv(rootVariable)}
	return cmd
}

// windows returns a command that runs a program of C:\bin in C:\.
func windows(program string, args ...string) *exec.Cmd {
	return inRoot("/tmp/prefix/drive_c", "/usr/bin/wine", append([]string{`C:\bin\` + program}, args...)...)
}

// expect runs holdfast.exe, and checks its exit code and a part of its output.
func expect(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	cmd := windows("holdfast.exe", args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		t.Errorf("%q: %v, want exit code %d and %q:\n%s", args, err, code, want, out)
	}
}

// await repeats holdfast.exe until it succeeds and prints want.
func await(t *testing.T, node *harness.Process, want string, args ...string) {
	t.Helper()
	err := wait.Retry(time.Second/2, deadline, func() error {
		if err := node.Exited(); err != nil {
			return wait.Permanent(err)
		}
		out, err := windows("holdfast.exe", args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			return fmt.Errorf("%q printed no %q: %s", args, want, out)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// start starts a node, and kills it at the end of the test.
func start(t *testing.T, cmd *exec.Cmd) *harness.Process {
	t.Helper()
	node, err := harness.StartCommand(cmd, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		node.Kill()
		if t.Failed() {
			t.Log(node.Tail())
		}
	})
	return node
}

// interrupt checks that a node stops cleanly after SIGINT, which Wine delivers as Ctrl-C.
func interrupt(t *testing.T, node *harness.Process) {
	t.Helper()
	node.Signal(syscall.SIGINT)
	if err := node.Wait(); err != nil || !strings.Contains(node.Output(), "stopping") {
		t.Errorf("after Ctrl-C: %v", err)
	}
}
