// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// A machine has its own network, host name, /etc, /opt, /run and /var/lib, so that a guide's commands run on it unchanged.
type machine struct {
	*netns.Host
	t    testing.TB
	name string
	logs string
	env  []string
	// init keeps the namespaces alive.
	init *harness.Process
	// consul and holdfast are the latest agent and engine, or nil.
	consul, holdfast *harness.Process
	// forwardsDNS means that a rule forwards port 53 to the agent.
	forwardsDNS bool
}

// home is the working directory of a machine's commands.
const home = "/var/lib/home"

// boot runs in a machine's new namespaces. $1 is its name, and $2 its disk. The sandbox's /run is in memory.
const boot = `set -e
echo "$1" >/proc/sys/kernel/hostname
for dir in etc opt; do
  layer=/run/$$/$dir
  mkdir -p $layer/upper $layer/work
  mount -t overlay overlay -o lowerdir=/$dir,upperdir=$layer/upper,workdir=$layer/work /$dir
done
rm -rf /etc/consul.d /etc/holdfast.d
mkdir -p "$2/lib/home" "$2/consul" /opt/consul
mount --bind "$2/consul" /opt/consul
mount --bind "$2/lib" /var/lib
mount -t tmpfs tmpfs /run
echo booted
exec sleep infinity`

func newMachine(t testing.TB, host *netns.Host, name, logs, path string) *machine {
	t.Helper()
	m := &machine{Host: host, t: t, name: name, logs: logs}
	m.env = []string{"PATH=" + path, "HOME=" + home, "CHECKPOINT_DISABLE=1", "DBUS_SESSION_BUS_ADDRESS=/dev/null"}
	argv := []string{"unshare", "--mount", "--uts", "sh", "-c", boot, "boot", name, t.TempDir()}
	var err error
	m.init, err = harness.Start(argv, harness.Options{Log: m.log("boot"), Enter: host.Do})
	must(t, err)
	t.Cleanup(m.init.Kill)
	must(t, wait.Retry(10*time.Millisecond, patience, func() error {
		if err := m.init.Exited(); err != nil {
			return wait.Permanent(err)
		}
		if !strings.Contains(m.init.Output(), "booted") {
			return fmt.Errorf("%s has not booted", name)
		}
		return nil
	}))
	return m
}

func (m *machine) log(program string) string { return filepath.Join(m.logs, m.name+"-"+program+".log") }

// path returns the name by which the test reaches a file of the machine.
func (m *machine) path(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(home, name)
	}
	return fmt.Sprintf("/proc/%d/root%s", m.init.PID(), name)
}

func (m *machine) write(name, text string) {
	m.t.Helper()
	must(m.t, os.MkdirAll(filepath.Dir(m.path(name)), 0o755))
	must(m.t, os.WriteFile(m.path(name), []byte(text), 0o600))
}

// read returns the content of a file, which is empty if the file does not exist.
func (m *machine) read(name string) string {
	m.t.Helper()
	text, err := os.ReadFile(m.path(name))
	if !errors.Is(err, os.ErrNotExist) {
		must(m.t, err)
	}
	return string(text)
}

// shell returns the arguments that run a command line on the machine.
func (m *machine) shell(line string) []string {
	return []string{"nsenter", "--target", strconv.Itoa(m.init.PID()), "--mount", "--net", "--uts", "bash", "-c", "cd " + home + "\n" + line}
}

// try runs a command line and returns its standard output. It also works during the test's cleanup.
func (m *machine) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), patience)
	defer cancel()
	argv := m.shell(line)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var stdout, stderr strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = m.env, &stdout, &stderr
	cmd.WaitDelay = time.Second
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s$ %s\n%s%s%w", m.name, line, stdout.String(), stderr.String(), err)
	}
	return stdout.String(), nil
}

// run runs a command line that must succeed.
func (m *machine) run(line string) string {
	m.t.Helper()
	out, err := m.try(line)
	must(m.t, err)
	return out
}

// start runs a command in the background until the test ends. Its log has the name of the program.
func (m *machine) start(program, command string) *harness.Process {
	m.t.Helper()
	return m.launch(command, harness.Options{Log: m.log(program)})
}

// supervise is like start, but restarts the command whenever it exits.
func (m *machine) supervise(program, command string) *harness.Process {
	m.t.Helper()
	return m.launch(command, harness.Options{Log: m.log(program), Restart: true})
}

func (m *machine) launch(command string, o harness.Options) *harness.Process {
	m.t.Helper()
	o.Env, o.Append = m.env, true
	p, err := harness.Start(m.shell("exec "+command), o)
	must(m.t, err)
	m.t.Cleanup(p.Kill)
	return p
}

// stop ends a process gracefully, and waits until it has exited.
func stop(p *harness.Process) {
	p.Stop()
	<-p.Done()
}

// unprivileged gives a new directory to the user nobody, and returns the prefix of a command that runs there as that user.
func (m *machine) unprivileged(dir string) string {
	m.t.Helper()
	m.run("mkdir -p " + dir + " && chown -R 65534:65534 " + dir)
	return fmt.Sprintf("setpriv --reuid 65534 --regid 65534 --clear-groups env -C %[1]s HOME=%[1]s TMPDIR=%[1]s ", dir)
}
