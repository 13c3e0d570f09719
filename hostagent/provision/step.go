// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Step is one provisioning action. Exactly one of File and Shell is set.
type Step struct {
	// Name identifies the step on the host: letters, digits, dots, dashes, underscores.
	Name string
	// Only, if not empty, restricts the step to these nodes. Except excludes nodes.
	Only, Except []string
	// PauseBefore is a delay before each run of the step. It does not apply between attempts.
	PauseBefore time.Duration
	// Timeout bounds one attempt; 0 is DefaultTimeout.
	Timeout time.Duration
	// Retries is the number of additional attempts after a failure. Backoff is the delay before the first retry, and
	// doubles each time up to MaxBackoff. A zero Backoff means DefaultBackoff.
	Retries int
	Backoff time.Duration
	// Then = ThenAll makes the later steps run whenever this one does.
	Then string

	File  *File
	Shell *Shell
	// SHA256 identifies the upload of a step with a source or with scripts. See package upload.
	SHA256 string
}

// ThenAll is the only valid non-empty value of Step.Then.
const ThenAll = "all"

// Defaults and limits.
const (
	DefaultTimeout = 5 * time.Minute
	DefaultBackoff = time.Second
	MaxBackoff     = time.Minute
	DefaultMode    = fs.FileMode(0o644)
	SecretMode     = fs.FileMode(0o600) // default mode of a file with secret variables
	maxRetries     = 100
	maxText        = 1 << 20
)

// File describes a file to write. Missing parent directories are created.
type File struct {
	Path string
	// Content is the literal text. Alternatively, Template is a text/template that can access only Vars, as {{.name}}.
	// Undefined and unused variables are errors.
	Content  string
	Template string
	Vars     map[string]Value
	// Source, the third alternative, is the sender's path of an uploaded file or directory.
	Source string
	// Owner and Group are names or numeric IDs. They default to those of the agent.
	Owner, Group string
	Mode         fs.FileMode // permissions; 0 is DefaultMode, or SecretMode
}

// Shell describes commands. Their environment consists of PATH, LANG, HOME, USER, HOLDFAST_NODE,
// HOLDFAST_STEP and Env. Standard input is empty.
type Shell struct {
	Inline []string // commands, one per line
	Script string   // a script instead of Inline; a #! line is ignored
	// Scripts, the third alternative, are the sender's paths of uploaded scripts, which run in order.
	Scripts []string
	// Interpreter is the program, with its arguments, that gets the path of the commands. The default is /bin/sh -eu, and
	// for Scripts their #! line.
	Interpreter []string
	Env         map[string]Value
	User        string // defaults to the agent's user
	Dir         string // working directory; empty is /
	// ValidExitCodes are the exit codes that mean success. The default is 0.
	ValidExitCodes []int
}

// Value is a string that may be secret. A secret is printed, encoded and logged as "(secret)".
type Value struct {
	text   string
	secret bool
	// unknown is the name of a secret whose text is not known.
	unknown string
}

// Plain and Secret return a non-secret and a secret Value.
func Plain(s string) Value  { return Value{text: s} }
func Secret(s string) Value { return Value{text: s, secret: true} }

// Unknown returns a secret of which only the name is known. A step that uses it cannot run, but counts as unchanged if
// its other attributes match the record.
func Unknown(name string) Value { return Value{secret: true, unknown: name} }

const hidden = "(secret)"

// String implements fmt.Stringer.
func (v Value) String() string {
	if v.secret {
		return hidden
	}
	return v.text
}

// GoString implements fmt.GoStringer.
func (v Value) GoString() string { return fmt.Sprintf("%q", v.String()) }

// MarshalText implements encoding.TextMarshaler. A secret is encoded as "(secret)".
func (v Value) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// appliesTo reports whether the step is for a node.
func (s *Step) appliesTo(node string) bool {
	return (len(s.Only) == 0 || slices.Contains(s.Only, node)) && !slices.Contains(s.Except, node)
}

func (s *Step) uploads() bool {
	if s.File != nil {
		return s.File.Source != ""
	}
	return len(s.Shell.Scripts) > 0
}

func (s *Step) timeout() time.Duration { return cmp.Or(s.Timeout, DefaultTimeout) }

// backoff returns the delay after the n-th failed attempt.
func (s *Step) backoff(n int) time.Duration {
	return retry.Backoff{Min: cmp.Or(s.Backoff, DefaultBackoff), Max: MaxBackoff}.Delay(n)
}

func (f *File) mode() fs.FileMode {
	switch {
	case f.Mode != 0:
		return f.Mode
	case hasSecret(f.Vars):
		return SecretMode
	}
	return DefaultMode
}

func (sh *Shell) text() string {
	if sh.Script != "" {
		return sh.Script
	}
	return strings.Join(sh.Inline, "\n") + "\n"
}

func (sh *Shell) validExitCodes() []int {
	if len(sh.ValidExitCodes) == 0 {
		return []int{0}
	}
	codes := slices.Clone(sh.ValidExitCodes)
	slices.Sort(codes)
	return slices.Compact(codes)
}

func hasSecret(vars map[string]Value) bool {
	for _, v := range vars {
		if v.secret {
			return true
		}
	}
	return false
}

// values returns the step's variables, by name.
func (s *Step) values() map[string]Value {
	if s.File != nil {
		return s.File.Vars
	}
	return s.Shell.Env
}

// secrets returns the values that must be redacted.
func (s *Step) secrets() []string {
	var texts []string
	for _, v := range s.values() {
		if v.secret && v.unknown == "" {
			texts = append(texts, v.text)
		}
	}
	return texts
}

// unknown returns the sorted names of the step's unknown secrets.
func (s *Step) unknown() []string {
	var names []string
	for _, v := range s.values() {
		if v.unknown != "" {
			names = append(names, v.unknown)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var (
	stepRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	envRE  = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]{0,127}$`)
	userRE = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,31}$`)
)

// Validate reports the first invalid field. It checks only the steps, not the host. The error is an *problem.Cause.
func Validate(steps []Step) error {
	seen := map[string]bool{}
	for i := range steps {
		s := &steps[i]
		if e := checkName(fmt.Sprintf("provision.%d.name", i), s.Name); e != nil {
			return e
		}
		if seen[s.Name] {
			return bad("provision."+s.Name+".name", s.Name, "listed twice", "Give each step a unique name, which identifies its record on the host.")
		}
		seen[s.Name] = true
		if e := s.check("provision." + s.Name); e != nil {
			return e
		}
	}
	return nil
}

func checkName(field, name string) *problem.Cause {
	if !stepRE.MatchString(name) {
		return bad(field, name, "not a valid name", "Use up to 64 letters, digits, dots, dashes and underscores.")
	}
	return nil
}

func bad(field string, value any, why, next string) *problem.Cause {
	return &problem.Cause{What: "the provisioning steps are refused", Why: fmt.Sprintf("%s = %q: %s", field, fmt.Sprint(value), why), Next: next, Field: field}
}

func (s *Step) check(at string) *problem.Cause {
	switch {
	case s.PauseBefore < 0:
		return bad(at+".pause_before", s.PauseBefore, "negative", "Use a duration such as 10s, or omit it.")
	case s.Timeout < 0:
		return bad(at+".timeout", s.Timeout, "negative", "Use a duration such as 5m, or omit it.")
	case s.Backoff < 0:
		return bad(at+".backoff", s.Backoff, "negative", "Use a duration such as 1s, or omit it.")
	case s.Retries < 0 || s.Retries > maxRetries:
		return bad(at+".retries", s.Retries, fmt.Sprintf("not between 0 and %d", maxRetries), "Use a small number.")
	case s.Then != "" && s.Then != ThenAll:
		return bad(at+".then", s.Then, "unknown value", "Use all, or omit it.")
	case (s.File == nil) == (s.Shell == nil):
		return bad(at, s.Name, "exactly one of file and shell is required", "Specify one of them.")
	case s.uploads() && !upload.IsSum(s.SHA256):
		return bad(at+".sha256", s.SHA256, "not the hash of an upload", "Apply the steps with Terraform or with holdfast, which upload the files.")
	case !s.uploads() && s.SHA256 != "":
		return bad(at+".sha256", s.SHA256, "the step has neither source nor scripts", "Omit it.")
	case s.File != nil:
		return s.File.check(at + ".file")
	}
	return s.Shell.check(at + ".shell")
}

func (f *File) check(at string) *problem.Cause {
	if !cleanPath(f.Path) && (f.Source == "" || !directoryPath(f.Path)) {
		return bad(at+".path", f.Path, "not a clean absolute path", "Use an absolute path without . or .. elements. Only with a source may it end in a slash.")
	}
	if f.Source != "" && f.Content+f.Template != "" {
		return bad(at+".source", f.Source, "cannot be combined with content or template", "Specify only one of them.")
	}
	if f.Content != "" && f.Template != "" {
		return bad(at+".template", "…", "cannot be combined with content", "Specify only one of them.")
	}
	if f.Template == "" && len(f.Vars) > 0 {
		return bad(at+".vars", strings.Join(slices.Sorted(maps.Keys(f.Vars)), ","), "no template is set", "Specify a template, or omit the variables.")
	}
	if len(f.Content) > maxText || len(f.Template) > maxText {
		return bad(at+".content", fmt.Sprintf("%d bytes", max(len(f.Content), len(f.Template))), fmt.Sprintf("more than %d", maxText), "Upload it with source.")
	}
	for name, id := range map[string]string{"owner": f.Owner, "group": f.Group} {
		if id != "" && !userRE.MatchString(id) {
			return bad(at+"."+name, id, "not a valid name", "Use the name or numeric ID of a user or group.")
		}
	}
	if f.Mode&^fs.ModePerm != 0 {
		return bad(at+".mode", fmt.Sprintf("%#o", uint32(f.Mode)), "contains more than permission bits", "Use an octal number up to 0777.")
	}
	if hasSecret(f.Vars) && f.mode()&0o007 != 0 {
		return bad(at+".mode", fmt.Sprintf("%#o", f.mode()), "a file that contains a secret would be world-readable", "Use 0600, or 0640 with a group.")
	}
	if err := f.checkTemplate(); err != nil {
		return bad(at+".template", "…", err.Error(), "Reference each variable as {{.name}}, and define it in vars.")
	}
	return nil
}

func cleanPath(p string) bool {
	return filepath.IsAbs(p) && filepath.Clean(p) == p && p != "/" && !strings.ContainsRune(p, 0)
}

// directoryPath reports whether p is the root, or a clean path with a final slash.
func directoryPath(p string) bool {
	dir, ok := strings.CutSuffix(p, "/")
	return ok && (dir == "" || cleanPath(dir))
}

func (sh *Shell) check(at string) *problem.Cause {
	given := slices.DeleteFunc([]int{len(sh.Inline), len(sh.Script), len(sh.Scripts)}, func(n int) bool { return n == 0 })
	if len(given) != 1 {
		return bad(at+".inline", "…", "exactly one of inline, script and scripts is required", "Specify one of them, and do not leave it empty.")
	}
	if slices.Contains(sh.Scripts, "") {
		return bad(at+".scripts", "", "not the path of a script", "Remove it from the list.")
	}
	if len(sh.Interpreter) > 0 && !cleanPath(sh.Interpreter[0]) {
		return bad(at+".interpreter", sh.Interpreter[0], "not a clean absolute path", `List the program and its arguments, such as ["/bin/bash", "-e"].`)
	}
	if text := sh.text(); len(text) > maxText || !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return bad(at+".script", fmt.Sprintf("%d bytes", len(text)), "not text of at most 1 MiB", "Keep large data in files.")
	}
	for _, name := range slices.Sorted(maps.Keys(sh.Env)) {
		switch {
		case !envRE.MatchString(name):
			return bad(at+".env", name, "not a valid variable name", "Use letters, digits and underscores.")
		case strings.ContainsRune(sh.Env[name].text, 0):
			return bad(at+".env."+name, "…", "it contains a NUL byte", "Encode it.")
		}
	}
	if sh.User != "" && !userRE.MatchString(sh.User) {
		return bad(at+".user", sh.User, "not a valid name", "Use the name or numeric ID of a user.")
	}
	if sh.Dir != "" && sh.Dir != "/" && !cleanPath(sh.Dir) {
		return bad(at+".dir", sh.Dir, "not a clean absolute path", "Use an absolute path.")
	}
	for _, c := range sh.ValidExitCodes {
		if c < 0 || c > 255 {
			return bad(at+".valid_exit_codes", c, "not between 0 and 255", "List exit codes of the command.")
		}
	}
	return nil
}

// Errors of a host.
var (
	// ErrBusy is returned while another run is in progress.
	ErrBusy = errors.New("another provisioning run is in progress")
	// ErrTimeout is returned, wrapped, for an attempt that took too long.
	ErrTimeout = errors.New("it timed out")
	// ErrUnknownSecret is returned, wrapped, for a step that must run but has an unknown secret. The step was not
	// started.
	ErrUnknownSecret = errors.New("no longer available")
	// ErrFailedBefore is returned, wrapped, by Resume for a step that failed in an
	// earlier run.
	ErrFailedBefore = errors.New("not retried automatically")
	// ErrHeld is returned, wrapped, for a command that was killed but has not exited because it is blocked in the
	// kernel, for example on a hung disk.
	ErrHeld = errors.New("it was killed but is blocked in the kernel")
	// ErrCorrupt is returned, wrapped, for a record whose checksum or text is wrong.
	ErrCorrupt = errors.New("the record is damaged")
	// ErrVersion is returned, wrapped, for a record of a version that is not known.
	ErrVersion = errors.New("the record was written by another version")
)
