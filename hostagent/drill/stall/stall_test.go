// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stall

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall/stalltest"
)

// The test binary also acts as the thawer, and as a calling program that can be killed.
const (
	roleVariable = "HOLDFAST_STALL_TEST_ROLE"
	roleThawer   = "thawer"
	roleProgram  = "program"
)

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case roleThawer:
		if err := Serve(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	case roleProgram:
		program(os.Args[1])
	}
	_ = os.Setenv(roleVariable, roleThawer) // inherited by all child processes
	os.Exit(m.Run())
}

// program freezes the file system at point, prints its thawer's PID, and waits to be killed.
func program(point string) {
	_ = os.Setenv(roleVariable, roleThawer)
	t, err := Start([]string{os.Args[0]})
	if err == nil {
		var dir *os.File
		if dir, err = os.Open(point); err == nil {
			_, err = t.Hang(context.Background(), dir, Most)
		}
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("hangs", t.cmd.Process.Pid)
	select {}
}

func start(t *testing.T) *Thawer {
	t.Helper()
	th, err := Start([]string{os.Args[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = th.Close() })
	return th
}

func hang(t *testing.T, th *Thawer, point string, most time.Duration) *Hang {
	t.Helper()
	h, err := tryHang(t, th, point, most)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func tryHang(t *testing.T, th *Thawer, point string, most time.Duration) (*Hang, error) {
	t.Helper()
	dir, err := os.Open(point)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }() // the hang has its own descriptor
	return th.Hang(t.Context(), dir, most)
}

func awaitOver(t *testing.T, h *Hang, byProgram bool) {
	t.Helper()
	select {
	case <-h.Over():
	case <-time.After(stalltest.Bound):
		t.Fatal("the file system is still frozen")
	}
	if err := h.Err(); err != nil {
		t.Error(err)
	}
	if h.mu.byProgram != byProgram {
		t.Errorf("thawed by the program: %v, want %v", h.mu.byProgram, byProgram)
	}
}

func TestRelease(t *testing.T) {
	point := stalltest.Disk(t)
	th := start(t)
	for range 3 { // one thawer serves several hangs
		h := hang(t, th, point, Most)
		w := stalltest.Write(t, point)
		w.Held()
		if err := h.Release(); err != nil {
			t.Fatal(err)
		}
		w.Done()
		awaitOver(t, h, false)
		began, frozen, ended := h.Times()
		if frozen.Before(began) || ended.Before(frozen) {
			t.Errorf("began %v, frozen %v, ended %v", began, frozen, ended)
		}
		if err := h.Release(); err != nil {
			t.Errorf("released twice: %v", err)
		}
	}
}

func TestDeadline(t *testing.T) {
	point := stalltest.Disk(t)
	h := hang(t, start(t), point, 50*time.Millisecond)
	awaitOver(t, h, false)
	stalltest.Write(t, point).Done()
}

func TestTwoDisks(t *testing.T) {
	a, b := stalltest.Disk(t), stalltest.Disk(t)
	th := start(t)
	ha, hb := hang(t, th, a, Most), hang(t, th, b, Most)
	wa, wb := stalltest.Write(t, a), stalltest.Write(t, b)
	wa.Held()
	wb.Held()
	if err := ha.Release(); err != nil {
		t.Fatal(err)
	}
	wa.Done()
	wb.Held()
	if err := th.Close(); err != nil { // releases what is left
		t.Fatal(err)
	}
	wb.Done()
	awaitOver(t, hb, false)
}

// If the calling program is killed, the thawer thaws. If stop is not closed when the socket closes, the test fails
// because the write stays blocked.
func TestProgramKilled(t *testing.T) {
	point := stalltest.Disk(t)
	cmd := exec.Command(os.Args[0], point)
	cmd.Env = append(os.Environ(), roleVariable+"="+roleProgram)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	said, err := bufio.NewReader(out).ReadString('\n')
	pid, found := strings.CutPrefix(strings.TrimSpace(said), "hangs ")
	if err != nil || !found {
		t.Fatalf("the program printed %q, %v", said, err)
	}
	w := stalltest.Write(t, point)
	w.Held()
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // killed
	w.Done()
	gone(t, pid)
}

// gone waits until a process has exited.
func gone(t *testing.T, pid string) {
	t.Helper()
	for end := time.Now().Add(stalltest.Bound); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		b, err := os.ReadFile(filepath.Join("/proc", pid, "stat"))
		if err != nil || strings.Contains(string(b), ") Z") {
			return
		}
	}
	t.Errorf("the thawer, pid %s, did not exit", pid)
}

// If the thawer is killed, the calling program thaws. If watch does not thaw after the thawer's exit, the test fails
// because the write stays blocked.
func TestThawerKilled(t *testing.T) {
	point := stalltest.Disk(t)
	th := start(t)
	h := hang(t, th, point, Most)
	w := stalltest.Write(t, point)
	w.Held()
	if err := th.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	w.Done()
	awaitOver(t, h, true)
	if _, err := tryHang(t, th, point, Most); !errors.Is(err, ErrNoThawer) {
		t.Errorf("a hang without a thawer: %v", err)
	}
	if stalltest.Thaw(point) {
		t.Error("a hang without a thawer left the file system frozen")
	}
}

// If the thawer is stopped, for example by a debugger, the calling program thaws after the deadline. Without the timer
// in watch, the test fails because the write stays blocked.
func TestThawerStopped(t *testing.T) {
	point := stalltest.Disk(t)
	// A busy machine may deliver the signal after the deadline. In that case, retry with a longer deadline.
	for most := 100 * time.Millisecond; most < Most; most *= 4 {
		th := start(t)
		h := hang(t, th, point, most)
		pid := th.cmd.Process.Pid
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		var status syscall.WaitStatus
		if _, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
			t.Fatalf("the thawer did not stop: status %#x, %v", status, err)
		}
		// The thawer's timer starts after began. Once the hang's duration has passed, the timer may have fired before
		// the thawer was stopped, so try again.
		if began, _, _ := h.Times(); time.Since(began) >= most {
			if err := errors.Join(syscall.Kill(pid, syscall.SIGCONT), h.Release()); err != nil {
				t.Fatal(err)
			}
			continue
		}
		awaitOver(t, h, true)
		stalltest.Write(t, point).Done()
		return
	}
	t.Fatal("no thawer could be stopped before its deadline")
}

// On a terminal's signals, the thawer thaws before it exits. The test fails if the signals are ignored (nothing thaws),
// and if they keep their default action (the calling program thaws instead).
func TestThawerSignalled(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		t.Run(sig.String(), func(t *testing.T) {
			point := stalltest.Disk(t)
			th := start(t)
			h := hang(t, th, point, Most)
			if err := th.cmd.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			awaitOver(t, h, false)
			gone(t, strconv.Itoa(th.cmd.Process.Pid))
		})
	}
}

// A file system that another process froze is rejected and not thawed.
func TestFrozenByAnother(t *testing.T) {
	point := stalltest.Disk(t)
	hang(t, start(t), point, Most)
	th := start(t)
	if _, err := tryHang(t, th, point, Most); !errors.Is(err, ErrFrozen) {
		t.Errorf("frozen twice: %v", err)
	}
	if err := th.Close(); err != nil {
		t.Error(err)
	}
	if !stalltest.Thaw(point) {
		t.Error("another process's freeze was thawed")
	}
}

// A watchdog that first runs after its hang was rejected and its thawer has exited must not thaw another process's
// freeze.
func TestLateWatch(t *testing.T) {
	point := stalltest.Disk(t)
	hang(t, start(t), point, Most)
	th := &Thawer{gone: make(chan struct{})}
	close(th.gone)
	for range 50 { // select may pick either channel
		dir, err := os.Open(point)
		if err != nil {
			t.Fatal(err)
		}
		h := &Hang{thawer: th, dir: dir, most: Most, over: make(chan struct{})}
		h.end(false, nil)
		h.watch()
	}
	if !stalltest.Thaw(point) {
		t.Error("another process's freeze was thawed")
	}
}

func TestInterrupted(t *testing.T) {
	point := stalltest.Disk(t)
	dir, err := os.Open(point)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	th := start(t)
	for range 20 { // the freeze or the cancellation may be seen first
		if h, err := th.Hang(ctx, dir, Most); err == nil {
			err = h.Release()
			if err != nil {
				t.Fatal(err)
			}
		} else if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if stalltest.Thaw(point) {
			t.Fatal("left frozen")
		}
	}
}

// TestRefused checks invalid arguments and invalid thawers. It needs neither root nor a disk.
func TestRefused(t *testing.T) {
	th := start(t)
	for _, most := range []time.Duration{0, -time.Second, Most + 1} {
		if _, err := tryHang(t, th, t.TempDir(), most); !errors.Is(err, unix.EINVAL) {
			t.Errorf("for %v: %v", most, err)
		}
	}
	if _, err := tryHang(t, th, "/proc", time.Second); !errors.Is(err, ErrCannot) && !errors.Is(err, unix.EPERM) {
		t.Errorf("/proc: %v", err)
	}
	if _, err := Start([]string{"/nonexistent"}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no program: %v", err)
	}
	if _, err := Start([]string{"true"}); !errors.Is(err, ErrNoThawer) {
		t.Errorf("another program: %v", err)
	}
}
