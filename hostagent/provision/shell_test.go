// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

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

	"golang.org/x/sys/unix"

	testwait "github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

func shell(script string) *Step { return &Step{Name: "s", Shell: &Shell{Script: script}} }

func TestShell(t *testing.T) {
	dir := t.TempDir()
	for _, tc := range []struct {
		name string
		step *Step
		says string // expected in the error; empty for success
	}{
		{"success", shell("true"), ""},
		{"a command in the middle fails", shell("false\ntrue"), "exit status 1; it produced no output"},
		{"an unset variable", shell(`echo "$HOLDFAST_NO_SUCH"`), "HOLDFAST_NO_SUCH"},
		{"the error includes the output", shell("echo out; echo err >&2; exit 3"), "exit status 3; last lines of its output:\nout\nerr"},
		{"standard input is empty", shell(`test -z "$(cat)"`), ""},
		{"where it runs", &Step{Name: "s", Shell: &Shell{Dir: dir, Script: `test "$(pwd -P)" = "$WANT"`, Env: map[string]Value{"WANT": Plain(dir)}}}, ""},
		{"no such directory", &Step{Name: "s", Shell: &Shell{Dir: dir + "/none", Script: "true"}}, "no such file or directory"},
		{"environment variables", shell(`test "$HOLDFAST_NODE/$HOLDFAST_STEP" = n1/s && test -n "$HOME" && test "$USER" = "$(id -un)"`), ""},
		{"valid exit codes", &Step{Name: "s", Shell: &Shell{Script: "exit 3", ValidExitCodes: []int{0, 3}}}, ""},
		{"0 is not valid", &Step{Name: "s", Shell: &Shell{Script: "exit 0", ValidExitCodes: []int{3}}}, "exit status 0"},
		{"killed from outside", &Step{Name: "s", Shell: &Shell{Script: "kill -9 $$"}}, "signal: killed"},
		{"the text is in no argument", shell("tr '\\0' ' ' < /proc/$$/cmdline | grep -q 'sh -eu /dev/fd/3 $'"), ""},
		{"no such user", &Step{Name: "s", Shell: &Shell{User: "no-such-user", Script: "true"}}, "unknown user"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := runShell(t.Context(), "n1", tc.step, runInputs{})
			if tc.says == "" && err != nil || tc.says != "" && (err == nil || !strings.Contains(err.Error(), tc.says)) {
				t.Errorf("got %v, want %q", err, tc.says)
			}
		})
	}
}

// The agent's own environment does not reach a command.
func TestEnvironmentIsClean(t *testing.T) {
	t.Setenv("HOLDFAST_PROVISION_TEST", "leaked")
	if err := runShell(t.Context(), "n1", shell(`test -z "${HOLDFAST_PROVISION_TEST-}"`), runInputs{}); err != nil {
		t.Error(err)
	}
}

// A command that runs as another user can read the script, and has only that user's groups.
func TestUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("requires root to switch users")
	}
	err := runShell(t.Context(), "n1", &Step{Name: "s", Shell: &Shell{User: "nobody", Script: `test "$(id -un) $USER $(id -G)" = "nobody nobody $(id -g)"`}}, runInputs{})
	if err != nil {
		t.Error(err)
	}
}

// pidFile waits until a file contains a process ID and returns it, or returns 0 if the test finishes first.
func pidFile(t *testing.T, path string) int {
	for t.Context().Err() == nil {
		b, _ := os.ReadFile(path)
		if pid, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil && strings.HasSuffix(string(b), "\n") {
			return pid
		}
		time.Sleep(time.Millisecond) // poll, because another process writes the file
	}
	return 0
}

// gone reports whether a process has exited. A zombie counts as exited.
func gone(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(b), ") Z ") || strings.Contains(string(b), ") X ")
}

// A timeout kills the command's whole process group, including a grandchild that ignores SIGTERM. The test fails if
// signalGroup signals only the shell.
func TestTimeoutEndsTheGroup(t *testing.T) {
	dir := t.TempDir()
	for _, tc := range []struct{ name, script string }{
		{"the shell exits on SIGTERM", `sh -c 'trap "" TERM; echo $$ > child; while :; do sleep 1; done' & wait`},
		{"in the foreground", `sh -c 'trap "" TERM; sh -c "echo \$\$ > child; while :; do sleep 1; done"; true'`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(dir, "child")
			_ = os.Remove(path) // left by the previous case
			s := &Step{Name: "s", Shell: &Shell{Dir: dir, Script: tc.script}}
			ctx, cancel := context.WithCancelCause(t.Context())
			var child int
			go func() { // exits once the command has written the file
				child = pidFile(t, path)
				cancel(fmt.Errorf("%w: more than 1s", ErrTimeout))
			}()
			err := runShell(ctx, "n1", s, runInputs{})
			if !errors.Is(err, ErrTimeout) {
				t.Errorf("got %v, want ErrTimeout", err)
			}
			if !testwait.Until(time.Millisecond, 30*time.Second, func() bool { return gone(child) }) {
				t.Errorf("the grandchild %d is still running", child)
				end(t, child)
			}
		})
	}
}

// end kills the group of a process that runShell should have killed.
func end(t *testing.T, pid int) {
	group, err := unix.Getpgid(pid)
	if err == nil && pid > 1 && group > 1 {
		err = unix.Kill(-group, unix.SIGKILL)
	}
	if err != nil {
		t.Error(err)
	}
}

// Background processes are killed when the command exits, and do not block the run.
func TestNothingIsLeft(t *testing.T) {
	dir := t.TempDir()
	s := &Step{Name: "s", Shell: &Shell{Dir: dir, Script: "sleep 1000 & echo $! > child"}}
	if err := runShell(t.Context(), "n1", s, runInputs{}); err != nil {
		t.Fatal(err)
	}
	child := pidFile(t, filepath.Join(dir, "child"))
	if !testwait.Until(time.Millisecond, 30*time.Second, func() bool { return gone(child) }) {
		t.Errorf("process %d is still running", child)
		end(t, child)
	}
}

// Only the tail of a long output is kept.
func TestOutputIsBounded(t *testing.T) {
	err := runShell(t.Context(), "n1", shell("i=0; while [ $i -lt 20000 ]; do i=$((i+1)); echo line $i; done; exit 1"), runInputs{})
	if err == nil || len(err.Error()) > tailBytes+200 || !strings.HasSuffix(err.Error(), "line 20000") || !strings.Contains(err.Error(), "output:\n… ") {
		t.Errorf("%d bytes: %.200v", len(fmt.Sprint(err)), err)
	}
}

// A secret does not appear in any error, event, record or plan, even if the command prints it.
func TestSecretsAreNowhere(t *testing.T) {
	dir := t.TempDir()
	const secret, other, pem = "hunter2-hunter2", "only-in-the-file", "-----BEGIN-----\nMIIBVgIBADANBgkq\n-----END-----"
	steps := []Step{
		{Name: "conf", File: &File{Path: filepath.Join(dir, "conf"), Template: "pw={{.pw}}", Vars: map[string]Value{"pw": Secret(other)}}},
		{Name: "print", Retries: 1, Backoff: time.Millisecond, Shell: &Shell{
			Env: map[string]Value{"TOKEN": Secret(secret), "PEM": Secret(pem), "PLAIN": Plain("shown")}, Dir: dir, Script: `set -x; cat conf; echo; echo "$TOKEN $PLAIN"; echo "$PEM" | tail -n 2; echo "x${TOKEN}x"; exit 1`,
		}},
	}
	h := NewHost(filepath.Join(dir, "record"), "n1")
	var all strings.Builder
	res, err := h.Run(t.Context(), steps, func(e Event) { fmt.Fprintf(&all, "%+v %#v %v\n", e, e.Decision, e.Err) })
	if err == nil || !strings.Contains(err.Error(), "(secret) shown") || !strings.Contains(err.Error(), "x(secret)x") || !strings.Contains(err.Error(), "pw=(secret)") {
		t.Errorf("the error: %v", err)
	}
	fmt.Fprintf(&all, "%v\n%+v\n%#v\n%+v\n", err, res, steps[1].Shell.Env, steps)
	record, rerr := os.ReadFile(filepath.Join(dir, "record", recordName))
	if rerr != nil {
		t.Fatal(rerr)
	}
	all.Write(record)
	for _, s := range []string{secret, other, "MIIBVg", digest(secret)} {
		if strings.Contains(all.String(), s) {
			t.Errorf("%q is in:\n%s", s, all.String())
		}
	}
	b, _ := os.ReadFile(filepath.Join(dir, "conf"))
	fi, serr := os.Stat(filepath.Join(dir, "conf"))
	if string(b) != "pw="+other || serr != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("the file: %q %v %v", b, fi.Mode(), serr)
	}
}

// A FIFO at the path of a file does not block the run, and a directory there is refused.
func TestOddFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	h := NewHost(filepath.Join(dir, "record"), "n1")
	steps := []Step{{Name: "f", File: &File{Path: path, Content: "x"}}}
	if _, err := h.Run(t.Context(), steps, nil); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Remove(path), unix.Mkfifo(path, 0o644)); err != nil {
		t.Fatal(err)
	}
	if res, err := h.Run(t.Context(), steps, nil); err != nil || len(res.Done) != 1 {
		t.Errorf("%+v %v", res, err)
	}
	if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o755)); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Run(t.Context(), steps, nil); err == nil || !strings.Contains(err.Error(), "is a directory") {
		t.Errorf("%v", err)
	}
}

func TestMask(t *testing.T) {
	for _, tc := range []struct {
		text    string
		from    int
		secrets []string
		want    string
	}{
		{"a secret b", 0, []string{"secret"}, "a (secret) b"},
		{"aaaa", 0, []string{"aa"}, "(secret)"},
		{"abcabd", 0, []string{"abc", "cab"}, "(secret)d"},
		{"password", 4, []string{"password"}, "(secret)"}, // the offset is inside the secret
		{"ends with passw", 0, []string{"password"}, "ends with (secret)"},
		{"ends with pas", 0, []string{"password"}, "ends with pas"},
		{"nothing", 0, nil, "nothing"},
		{"", 0, []string{"x"}, ""},
	} {
		if got := mask(tc.text, tc.from, tc.secrets); got != tc.want {
			t.Errorf("mask(%q, %d, %q) = %q, want %q", tc.text, tc.from, tc.secrets, got, tc.want)
		}
	}
}

// No part of a secret that spans the truncation point is shown. The test fails if the extra bytes are not kept.
func TestSecretAtTheCut(t *testing.T) {
	var b strings.Builder
	for i := range 40 {
		fmt.Fprintf(&b, "<%d>", i)
	}
	secret := b.String()
	for n := range 2 * len(secret) {
		o := newOutput(runInputs{secrets: []string{secret}})
		// Use a single write, so that the retained tail starts one byte later in each iteration.
		_, _ = o.Write([]byte(strings.Repeat(secret, 200) + strings.Repeat(".", n)))
		if got := strings.ReplaceAll(o.String(), hidden, ""); strings.Trim(got, "… .") != "" {
			t.Fatalf("%d dots: %q", n, got)
		}
	}
}

// A secret is never shown, however the output is split into writes or truncated.
func FuzzOutput(f *testing.F) {
	f.Add("before ", "hunter2", " after", uint16(5000), uint8(3))
	f.Fuzz(func(t *testing.T, before, secret, after string, n uint16, step uint8) {
		if len(secret) < 4 || len(secret) > 2000 || strings.ContainsAny(secret, "(secret)… ?") || strings.TrimSpace(secret) != secret {
			return
		}
		text := strings.Repeat(before+secret+after, int(n)%2000+1)
		o := newOutput(runInputs{secrets: []string{secret}})
		for len(text) > 0 {
			k := min(int(step)+1, len(text))
			_, _ = o.Write([]byte(text[:k]))
			text = text[k:]
		}
		got := o.String()
		if strings.Contains(got, secret) {
			t.Fatalf("%q is in %q", secret, got)
		}
	})
}

// The shell must exist. Skipping instead would hide all the tests above.
func TestShellExists(t *testing.T) {
	if _, err := exec.LookPath(shellPath); err != nil {
		t.Fatal(err)
	}
}

// Output is hidden while any secret is unknown, because the secret cannot be redacted and an earlier step may have
// stored it where this command reads. The test fails without that check in output.String.
func TestUnknownSecretHidesOutput(t *testing.T) {
	h := NewHost(t.TempDir(), "n1")
	steps := func(pw Value) []Step {
		return []Step{
			{Name: "first", Shell: &Shell{Script: "true", Env: map[string]Value{"PW": pw}}},
			{Name: "second", Shell: &Shell{Script: "echo hunter2; exit 1"}},
		}
	}
	if _, err := h.Run(t.Context(), steps(Secret("hunter2")), nil); err == nil || !strings.HasSuffix(err.Error(), "output:\n"+hidden) {
		t.Errorf("with the secret: %v", err)
	}
	_, err := h.Run(t.Context(), steps(Unknown("db")), nil)
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "the secret db") {
		t.Errorf("without: %v", err)
	}
}
