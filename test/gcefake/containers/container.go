// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package containers

import (
	"context"
	_ "embed" // initScript
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/metadata"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
)

// container is a running machine.
type container struct {
	name    string
	prefix  string // unique prefix of its systemd-nspawn machine name
	address netip.Addr
	root    string // mount point of its root file system
	world   *world.World
	cmd     *exec.Cmd
	done    chan struct{} // closed when it has exited
	port    *os.File      // the fourth serial port; may be nil

	mu struct {
		sync.Mutex
		disks map[uint64]*loop // by the disk's ID
	}
}

// nspawn is the command line that all containers share. They lack the capabilities to change the host's clock,
// kernel modules and kernel log.
var nspawn = []string{
	"systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=pipe", "--network-bridge=" + world.Bridge,
	"--capability=all", "--drop-capability=CAP_SYS_TIME,CAP_SYS_MODULE,CAP_SYSLOG", "--system-call-filter=@mount @raw-io",
}

// initScript runs as the first process of a container and replaces itself with systemd.
//
//go:embed init.sh
var initScript string

// startCount counts machine starts, to make names unique. systemd-nspawn names the network interface after the machine,
// and the kernel deletes an interface only shortly after its container exits. A reused name could collide with the old
// interface, and the machine would fail to start.
var startCount atomic.Uint64

var errBoot = errors.New("the first disk has no image to boot from")

// start powers on an instance.
func (c *Containers) start(ctx context.Context, m emulator.Machine) (_ *container, err error) {
	if len(m.Disks) == 0 || m.Disks[0].Disk.Image == "" || len(m.Interfaces) == 0 {
		return nil, errBoot
	}
	boot := c.files.Path(m.Disks[0].Disk)
	k := &container{name: m.Name, prefix: fmt.Sprintf("p%d-", startCount.Add(1)), root: filepath.Join(boot, "root"), world: c.world, done: make(chan struct{})}
	k.mu.disks = map[uint64]*loop{}
	if k.address, err = netip.ParseAddr(m.Interfaces[0].Address); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, k.release())
		}
	}()
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", c.tree, filepath.Join(boot, "upper"), filepath.Join(boot, "work"))
	if err := unix.Mount("overlay", k.root, "overlay", 0, layers); err != nil {
		return nil, fmt.Errorf("mount the boot disk: %w", err)
	}
	if err := errors.Join(k.configure(m), udev(filepath.Join(boot, "udev"))); err != nil {
		return nil, err
	}
	argv := append(append([]string{}, nspawn...), "--directory="+k.root, fmt.Sprintf("--machine=%s%.48s", k.prefix, m.Name), "--bind="+filepath.Join(boot, "udev")+":/run/udev")
	if err := k.openPort(filepath.Join(boot, "ttyS3"), m.Guest.Serial(4)); err != nil {
		return nil, err
	}
	argv = append(argv, "--bind="+k.port.Name()+":/dev/ttyS3")
	ssds := 0
	for _, a := range m.Disks[1:] {
		file := c.files.Path(a.Disk)
		if a.Scratch {
			if file, err = c.files.Scratch(m, ssds, a); err != nil {
				return nil, err
			}
			a.DeviceName = fmt.Sprintf(localSSDName, ssds) // regardless of its name in the API
			ssds++
		}
		l, err := k.insert(file, a)
		if err != nil {
			return nil, err
		}
		argv = append(argv, "--bind="+l.path)
	}
	c.world.Metadata.Set(k.address, m)
	return k, k.power(ctx, m, append(argv, "--", "/bin/sh", "-euc", initScript))
}

// openPort creates the named pipe that stands in for a serial port, and copies its output to w until release closes it.
func (k *container) openPort(path string, w io.Writer) (err error) {
	if err := errors.Join(os.RemoveAll(path), unix.Mkfifo(path, 0o600)); err != nil {
		return fmt.Errorf("create a serial port: %w", err)
	}
	if k.port, err = os.OpenFile(path, os.O_RDWR, 0); err != nil { // also for writing, so that reads never return EOF
		return err
	}
	go func() { _, _ = io.Copy(w, k.port) }() // fails once the pipe is closed
	return nil
}

// udev creates the directory that becomes /run/udev. It contains only a placeholder for udev's socket. Without the
// placeholder, systemd assumes at startup that the container has no udev, and never notices any device.
func udev(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "control"), nil, 0o600)
}

// configure prepares the root file system for a boot.
func (k *container) configure(m emulator.Machine) error {
	disks := filepath.Join(k.root, disksDir)
	return errors.Join(k.writeConfiguration(m), os.RemoveAll(disks), os.Mkdir(disks, 0o755))
}

// writeConfiguration writes the host name, network configuration and udev rules into the root file system.
func (k *container) writeConfiguration(m emulator.Machine) error {
	network := "[Match]\nName=host0\n\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\nAddress=" + k.address.String() + world.Internal + "\nGateway=" + metadata.Gateway + "\n"
	if external := m.Interfaces[0].External; external != "" {
		network += "\n[Address]\nAddress=" + external + world.External + "\nPreferredLifetime=0\n"
	}
	for name, text := range map[string]string{
		"etc/hostname": m.Name + "\n", "etc/systemd/network/10-gce.network": network,
		"etc/udev/rules.d/66-local-ssds.rules": localSSDRule,
		"etc/hosts":                            fmt.Sprintf("127.0.0.1 localhost\n%s %s\n169.254.169.254 metadata.google.internal metadata\n", k.address, m.Name),
	} {
		if err := os.WriteFile(filepath.Join(k.root, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// power starts the container in its own cgroup, which its systemd treats as the root cgroup.
func (k *container) power(ctx context.Context, m emulator.Machine, argv []string) error {
	var enter strings.Builder
	for _, h := range world.Hierarchies() {
		group := filepath.Join(h, k.world.Group(), m.Name+"-"+strconv.FormatUint(m.ID, 10))
		if err := os.MkdirAll(group, 0o755); err != nil {
			return err
		}
		fmt.Fprintf(&enter, "echo $$ >%s/cgroup.procs\n", group)
	}
	serial := m.Guest.Serial(1)
	k.cmd = exec.CommandContext(context.WithoutCancel(ctx), "/bin/sh", append([]string{"-euc", enter.String() + `exec "$@"`, "sh"}, argv...)...)
	k.cmd.Stdout, k.cmd.Stderr = serial, serial
	k.cmd.Env = append(os.Environ(), "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network")
	k.cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
	k.cmd.WaitDelay = time.Second
	if err := k.cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = k.cmd.Wait() // the serial console shows why it exited
		close(k.done)
	}()
	return nil
}

// WantsReboot reports whether a container that has exited did so for a reboot.
func (k *container) WantsReboot() bool {
	const rebootStatus = 133 // of systemd-nspawn with --keep-unit
	return k.cmd.ProcessState.ExitCode() == rebootStatus
}

// shutDown requests a clean shutdown and waits for as long as Compute Engine does.
func (k *container) shutDown(ctx context.Context) {
	const patience = 90 * time.Second
	if pid, err := k.initPID(); err == nil {
		_ = unix.Kill(pid, unix.Signal(34+4)) // SIGRTMIN+4: systemd powers off
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-k.done:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// forceOff simulates a power cut by killing the container.
func (k *container) forceOff() {
	for _, pid := range k.children() {
		kill(pid) // killing the namespace's init kills all its processes
	}
	if k.cmd != nil && k.cmd.Process != nil {
		_ = unix.Kill(-k.cmd.Process.Pid, unix.SIGKILL)
		<-k.done
	}
	k.disconnect()
}

// disconnect deletes the machine's network interface. The network namespace of a killed container persists until its
// sockets time out, and would conflict with the next machine that has the same address.
func (k *container) disconnect() {
	links, _ := net.Interfaces() // without a list, the kernel deletes it later
	for _, link := range links {
		if strings.HasPrefix(link.Name, "vb-"+k.prefix) {
			_ = exec.Command("ip", "link", "delete", link.Name).Run() // the kernel may have just deleted it
		}
	}
}

// release frees the metadata entry, root mount and loop devices of a stopped machine.
func (k *container) release() error {
	k.world.Metadata.Forget(k.address)
	_ = k.port.Close() // it may be nil or already closed
	k.mu.Lock()
	defer k.mu.Unlock()
	err := unmount(k.root)
	for id, l := range k.mu.disks {
		err = errors.Join(err, l.detach())
		delete(k.mu.disks, id)
	}
	return err
}

var errNoLeader = errors.New("its systemd is not running")

// kill kills a process and waits up to 10 seconds for it to exit.
func kill(pid int) {
	const patience = 10 * time.Second
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return // already exited
	}
	defer func() { _ = unix.Close(fd) }()
	if unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0) == nil {
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(patience.Milliseconds())) // nothing more can be done after a timeout
	}
}

// children returns the child processes of systemd-nspawn, which include the container's init.
func (k *container) children() (pids []int) {
	if k.cmd == nil || k.cmd.Process == nil {
		return nil
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", k.cmd.Process.Pid))
	if err != nil {
		return nil // already exited
	}
	for _, field := range strings.Fields(string(b)) {
		if pid, err := strconv.Atoi(field); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// initPID returns the PID of the container's systemd.
func (k *container) initPID() (int, error) {
	for _, pid := range k.children() {
		if comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil && strings.TrimSpace(string(comm)) == "systemd" {
			return pid, nil
		}
	}
	return 0, errNoLeader
}

// exec runs a command in the container.
func (k *container) exec(ctx context.Context, argv ...string) (string, error) {
	pid, err := k.initPID()
	if err != nil {
		return "", fmt.Errorf("machine %s: %w", k.name, err)
	}
	args := append([]string{"--target", strconv.Itoa(pid), "--all", "--"}, argv...)
	out, err := exec.CommandContext(ctx, "nsenter", args...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("machine %s: %s: %w: %s", k.name, strings.Join(argv, " "), err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}
