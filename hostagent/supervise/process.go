// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Identity identifies a process uniquely. A PID can be reused, but not together with its start time and boot ID.
type Identity struct {
	PID        int    `json:"pid"`
	StartTicks uint64 `json:"start_ticks"` // field 22 of /proc/PID/stat, clock ticks since boot
	BootID     string `json:"boot_id"`
}

// ErrGone is returned if the process with an Identity no longer exists.
var ErrGone = errors.New("the process no longer exists")

// Identify returns the identity of the process that has this pid now.
func Identify(pid int) (Identity, error) {
	boot, err := bootID()
	if err != nil {
		return Identity{}, err
	}
	st, err := readStat(pid)
	if err != nil {
		return Identity{}, err
	}
	return Identity{PID: pid, StartTicks: st.startTicks, BootID: boot}, nil
}

func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// stat is what we need of /proc/PID/stat.
type stat struct {
	state      byte
	startTicks uint64
}

func readStat(pid int) (stat, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return stat{}, fmt.Errorf("pid %d: %w", pid, ErrGone)
	}
	if err != nil {
		return stat{}, err
	}
	return parseStat(b)
}

// parseStat parses /proc/PID/stat (see proc(5)). The command may contain spaces and parentheses, so fields are counted
// from the last closing parenthesis.
func parseStat(b []byte) (stat, error) {
	_, rest, ok := bytes.CutLast(b, []byte(")"))
	if !ok {
		return stat{}, fmt.Errorf("not a line of /proc/PID/stat: %q", b)
	}
	fields := strings.Fields(string(rest)) // starts at field 3, the state
	if len(fields) < 20 || len(fields[0]) != 1 {
		return stat{}, fmt.Errorf("not a line of /proc/PID/stat: %q", b)
	}
	ticks, err := strconv.ParseUint(fields[19], 10, 64)
	if err != nil {
		return stat{}, fmt.Errorf("start time in /proc/PID/stat: %w", err)
	}
	return stat{state: fields[0][0], startTicks: ticks}, nil
}

// Pidfd is a handle to a process that is immune to PID reuse.
type Pidfd struct {
	id   Identity
	file *os.File
}

// Open returns a handle to the process with this identity, or ErrGone if it has exited. A process exists until its last
// thread exits: a killed process with a thread blocked on disk I/O keeps its files, locks and sockets.
func Open(id Identity) (*Pidfd, error) {
	fd, err := unix.PidfdOpen(id.PID, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) {
		return nil, fmt.Errorf("pid %d: %w", id.PID, ErrGone)
	}
	if err != nil {
		// The call also fails if a thread has reused the PID, with an error that depends on the kernel's version.
		if now, why := Identify(id.PID); errors.Is(why, ErrGone) || why == nil && now != id {
			return nil, fmt.Errorf("pid %d now belongs to another process: %w", id.PID, ErrGone)
		}
		return nil, fmt.Errorf("pidfd_open %d: %w", id.PID, err)
	}
	p := &Pidfd{id: id, file: os.NewFile(uintptr(fd), fmt.Sprintf("pidfd %d", id.PID))}
	// Compare the identity after opening the descriptor, so that PID reuse cannot go unnoticed.
	now, err := Identify(id.PID)
	if err == nil && now != id {
		err = fmt.Errorf("pid %d now belongs to another process: %w", id.PID, ErrGone)
	}
	if err == nil && p.ended() {
		err = fmt.Errorf("pid %d: %w", id.PID, ErrGone)
	}
	if err != nil {
		_ = p.file.Close() // nothing was done with it
		return nil, err
	}
	return p, nil
}

func (p *Pidfd) ended() bool {
	conn, err := p.file.SyscallConn()
	if err != nil {
		return true
	}
	ended := false
	_ = conn.Control(func(fd uintptr) { ended = readable(fd) }) // it fails on a closed file only
	return ended
}

// readable polls a pidfd, which becomes readable when the whole thread group has exited.
func readable(fd uintptr) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	n, err := unix.Poll(fds, 0)
	return err == nil && n == 1
}

// Wait returns nil when the process has exited, or an error if Close is called first.
func (p *Pidfd) Wait() error {
	conn, err := p.file.SyscallConn()
	if err != nil {
		return err
	}
	return conn.Read(readable) // waits in the runtime's poller, without blocking a thread
}

// Signal sends sig. It returns nil if the process has exited or the handle is closed.
func (p *Pidfd) Signal(sig syscall.Signal) error {
	conn, err := p.file.SyscallConn()
	if err != nil {
		return err
	}
	var serr error
	if err := conn.Control(func(fd uintptr) { serr = unix.PidfdSendSignal(int(fd), sig, nil, 0) }); errors.Is(err, os.ErrClosed) {
		return nil
	} else if err != nil {
		return err
	}
	if serr != nil && !errors.Is(serr, unix.ESRCH) {
		return fmt.Errorf("signal pid %d: %w", p.id.PID, serr)
	}
	return nil
}

// Close releases the handle and unblocks Wait. It does not affect the process.
func (p *Pidfd) Close() error { return p.file.Close() }

// Killed reports whether the process has been killed but has not exited: SIGKILL is pending, or its main thread has
// exited while another remains.
func (p *Pidfd) Killed() bool {
	if p.ended() {
		return false
	}
	st, err := readStat(p.id.PID)
	if err != nil || st.startTicks != p.id.StartTicks {
		return false
	}
	if st.state == 'Z' || st.state == 'X' {
		return true
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.id.PID))
	return err == nil && killPending(b)
}

// killPending looks for SIGKILL in the sets of pending signals of /proc/PID/status.
func killPending(status []byte) bool {
	for line := range strings.Lines(string(status)) {
		name, mask, _ := strings.Cut(line, ":")
		if name != "SigPnd" && name != "ShdPnd" {
			continue
		}
		bits, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
		if err == nil && bits&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}
	return false
}

// hierarchies lists the possible roots of systemd's cgroups: cgroup v2, the v2 hierarchy in hybrid mode, and systemd's
// v1 hierarchy.
var hierarchies = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// Processes returns the PIDs in a service's cgroup, including killed processes that systemd has abandoned because they
// are blocked on disk I/O.
func Processes(ctx context.Context, run Runner, name string) ([]int, error) {
	out, err := run.Run(ctx, "systemctl", "show", "--property=ControlGroup", "--", name)
	if err != nil {
		return nil, err
	}
	u, err := parseUnit(out)
	if err != nil {
		return nil, err
	}
	return processesOf(hierarchies, groupOf(u, name)), nil
}

// groupOf returns a unit's cgroup. systemd may no longer report the cgroup of an abandoned unit.
func groupOf(u unitState, name string) string {
	if u.group != "" {
		return u.group
	}
	return "/system.slice/" + name
}

func processesOf(hierarchies []string, group string) []int {
	var pids []int
	for _, h := range hierarchies {
		b, err := os.ReadFile(filepath.Join(h, group, "cgroup.procs"))
		if err != nil {
			continue // not in this hierarchy
		}
		for _, word := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(word); err == nil && !slices.Contains(pids, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// CloseOnExec sets close-on-exec on the descriptors that this process inherited. Its children outlive it, and would
// otherwise keep its parent's locks or pipes open. Go sets the flag only on descriptors that it opens itself.
func CloseOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	const standard = 2 // the standard streams are set explicitly for each child
	for _, entry := range open {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > standard {
			syscall.CloseOnExec(fd)
		}
	}
	return nil
}
