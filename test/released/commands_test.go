// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// program is the holdfast binary under test.
type program struct {
	path string
	dir  string // working directory, initially empty
	addr string // its HTTP API address; by default, a listener that closes every connection
	env  []string
}

func newProgram(t *testing.T) program {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() { // exits when the listener is closed
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	return program{path: terraform.Built(t), dir: t.TempDir(), addr: l.Addr().String()}
}

// run runs a command line and returns its exit code and its standard output followed by its standard error.
func (p program) run(t *testing.T, args ...string) (code int, out string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.path, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = p.dir, &stderr
	cmd.Env = append([]string{"HOME=" + p.dir, "HOLDFAST_HTTP_ADDR=" + p.addr}, p.env...)
	b, err := cmd.Output()
	if _, ok := errors.AsType[*exec.ExitError](err); err != nil && !ok {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(b) + stderr.String()
}

// must runs a command line that has to succeed.
func (p program) must(t *testing.T, args ...string) {
	t.Helper()
	if code, out := p.run(t, args...); code != 0 {
		t.Fatalf("holdfast %s: exit code %d: %s", strings.Join(args, " "), code, out)
	}
}

// noFlag is an undefined flag that TestFlags appends to every command line, so that no command actually runs. Two such
// flags are appended, because a preceding flag that takes a value consumes the first.
const noFlag = "-no-command-has-this-flag"

// TestFlags checks that each command still accepts the flags and values that it accepted in the previous release.
func TestFlags(t *testing.T) {
	t.Parallel()
	p := newProgram(t)
	lines := previous.recorded(t, "flags.txt", "Commands and their flags, each with a value that it took.", func() []string { return listFlags(t, p, nil) })
	for i := 0; i < len(lines); {
		command, _, _ := strings.Cut(lines[i], " -")
		var flags []string // flags with a value, which can be tested on one command line
		for ; i < len(lines) && (lines[i] == command || strings.HasPrefix(lines[i], command+" -")); i++ {
			arg := strings.TrimSpace(strings.TrimPrefix(lines[i], command))
			if strings.Contains(arg, "=") {
				flags = append(flags, arg)
			} else if arg != "" && p.refused(t, command, arg) != "" {
				t.Errorf("holdfast %s: the flag %s was removed or now requires a value", command, arg)
			}
		}
		for bad := p.refused(t, command, flags...); bad != ""; bad = p.refused(t, command, flags...) {
			at := slices.IndexFunc(flags, func(arg string) bool { return strings.HasPrefix(arg, "-"+bad+"=") })
			if at < 0 {
				t.Errorf("holdfast %s: the command was removed: %s", command, bad)
				break
			}
			t.Errorf("holdfast %s: the flag %s was removed or no longer accepts that value", command, flags[at])
			flags = slices.Delete(flags, at, at+1)
		}
	}
}

var refusal = regexp.MustCompile(`(?:not defined: |for flag |value .* for |argument: )-+([\w-]+)`)

// refused returns the first of flags that a command rejects, or "" if it accepts them all. If the command does not
// parse flags, refused returns its whole output.
func (p program) refused(t *testing.T, command string, flags ...string) string {
	t.Helper()
	_, out := p.run(t, slices.Concat(strings.Fields(command), flags, []string{noFlag, noFlag + "-either"})...)
	m := refusal.FindStringSubmatch(out)
	switch {
	case m == nil:
		return strings.TrimSpace(out)
	case "-"+m[1] == noFlag:
		return ""
	}
	return m[1]
}

var (
	subcommand = regexp.MustCompile(`(?m)^    ([a-z][\w-]*)  `)
	option     = regexp.MustCompile(`(?m)^  -([\w-]+)`)
	listed     = regexp.MustCompile(`(?m)^(Subcommands|Available commands are):$`)
)

// listFlags lists the flags of a command and its subcommands, according to their help texts.
func listFlags(t *testing.T, p program, command []string) (lines []string) {
	t.Helper()
	_, help := p.run(t, append(slices.Clone(command), "-help")...)
	if at := listed.FindStringIndex(help); at != nil {
		for _, m := range subcommand.FindAllStringSubmatch(help[at[1]:], -1) {
			lines = append(lines, listFlags(t, p, append(slices.Clone(command), m[1]))...)
		}
		help = help[:at[0]]
	}
	name := strings.Join(command, " ")
	if p.refused(t, name) != "" {
		return lines // the command only groups subcommands
	}
	lines = append(lines, name)
	if _, options, ok := strings.Cut(help, "\nOptions:\n"); ok {
		for _, m := range option.FindAllStringSubmatch(options, -1) {
			lines = append(lines, name+" "+sample(t, p, name, "-"+m[1]))
		}
	}
	slices.Sort(lines)
	return lines
}

// sample returns the flag arg with a value that the command accepts.
func sample(t *testing.T, p program, command, arg string) string {
	t.Helper()
	for _, value := range []string{"", "=x", "=1", "=1s", "=1MiB", "=info", "=path=/x", "=a=127.0.0.1:1", "=127.0.0.1:1", "=user@127.0.0.1:1", "=a=b", "=json", "=key", "=/bin/true", "=name=x", "=hashed", "=stall"} {
		if p.refused(t, command, arg+value) == "" {
			return arg + value
		}
	}
	t.Errorf("holdfast %s %s: none of the sample values is accepted", command, arg)
	return ""
}

// calls are command lines without side effects. The only address that they connect to is program.addr.
var calls = []string{
	"", "-help", "-version", "version", "version x", "nonsense", "kv", "kv nonsense", "kv get", "kv get -help", "kv get a b", "kv get " + noFlag, "kv get a", "kv put a b", "kv put -modify-index=1 a b",
	"settings get", "settings set x", "node status -nonsense", "agent connect -socket=missing.sock", "provision missing.json", "devices x",
	"engine", "engine -config-file=missing.hcl", "engine -config-dir=missing", "start", "start -store=nonsense=x",
	"cert list -certs-dir=missing", "cert create-node", "debug log", "debug log verify", "debug log verify missing", "debug log dump missing",
	"tls status -connect nonsense", "drill nonsense",
}

// TestExitCodes runs command lines that scripts may use, and expects the same exit codes as in the previous release.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	newProgram(t).sameExits(t, "exits.txt", "Exit codes of holdfast with these arguments, where no file is and nobody answers.", calls)
}

func (p program) sameExits(t *testing.T, file, comment string, calls []string) {
	t.Helper()
	exit := func(call string) string {
		code, _ := p.run(t, strings.Fields(call)...)
		return strconv.Itoa(code)
	}
	for _, line := range previous.recorded(t, file, comment, func() (lines []string) {
		for _, call := range calls {
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s holdfast %s", exit(call), call)))
		}
		return lines
	}) {
		want, call, ok := strings.Cut(line, " holdfast")
		if got := exit(call); !ok || got != want {
			t.Errorf("holdfast%s: exit code %s, was %s", call, got, want)
		}
	}
}
