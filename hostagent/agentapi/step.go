// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Step is a provisioning step, which package hostagent/provision defines and validates. Exactly one of File and Shell
// is set. Durations use Go's syntax.
type Step struct {
	Name        string     `json:"name"`
	Only        []string   `json:"only,omitempty"`
	Except      []string   `json:"except,omitempty"`
	PauseBefore string     `json:"pause_before,omitempty"`
	Timeout     string     `json:"timeout,omitempty"`
	Retries     int        `json:"retries,omitempty"`
	Backoff     string     `json:"backoff,omitempty"`
	Then        string     `json:"then,omitempty"` // "all" or empty
	File        *FileStep  `json:"file,omitempty"`
	Shell       *ShellStep `json:"shell,omitempty"`
	// SHA256 identifies the local files of a step that uploads some. They are sent separately; see Client.Upload.
	SHA256 string `json:"sha256,omitempty"`
}

// FileStep writes a file from literal content or a template, or uploads a file or a directory.
type FileStep struct {
	Path     string            `json:"path"`
	Content  string            `json:"content,omitempty"`
	Template string            `json:"template,omitempty"`
	Source   string            `json:"source,omitempty"` // a path on the sender's machine
	Vars     map[string]string `json:"vars,omitempty"`
	// SecretVars maps additional variables to the names of secrets.
	SecretVars map[string]string `json:"secret_vars,omitempty"`
	Owner      string            `json:"owner,omitempty"`
	Group      string            `json:"group,omitempty"`
	Mode       string            `json:"mode,omitempty"` // octal
}

// ShellStep runs commands or uploaded scripts.
type ShellStep struct {
	Inline []string `json:"inline,omitempty"`
	Script string   `json:"script,omitempty"`
	// Scripts are paths on the sender's machine.
	Scripts     []string          `json:"scripts,omitempty"`
	Interpreter []string          `json:"interpreter,omitempty"`
	Env         map[string]string `json:"env,omitempty"`
	// SecretEnv maps additional environment variables to the names of secrets.
	SecretEnv      map[string]string `json:"secret_env,omitempty"`
	User           string            `json:"user,omitempty"`
	Dir            string            `json:"dir,omitempty"`
	ValidExitCodes []int             `json:"valid_exit_codes,omitempty"`
}

// Redacted returns a copy of s in which the scripts, contents and variables of steps are replaced by hashes, because any of
// them may be sensitive. Diff gives the same result for the copy as for s. It returns nil for a nil spec.
func (s *Spec) Redacted() *Spec {
	if s == nil {
		return nil
	}
	redacted := *s
	redacted.Provision = digests(s.Provision)
	return &redacted
}

// digests returns a copy of steps in which scripts, arguments, contents and variables are replaced by hashes. It is idempotent.
func digests(steps []Step) []Step {
	steps = slices.Clone(steps)
	for i := range steps {
		s := &steps[i]
		if s.File != nil {
			f := *s.File
			f.Content, f.Template, f.Vars = digest(f.Content), digest(f.Template), values(f.Vars)
			s.File = &f
		}
		if s.Shell != nil {
			sh := *s.Shell
			sh.Script, sh.Env = digest(sh.Script), values(sh.Env)
			sh.Interpreter = slices.Clone(sh.Interpreter)
			for k := 1; k < len(sh.Interpreter); k++ {
				sh.Interpreter[k] = digest(sh.Interpreter[k])
			}
			if len(sh.Inline) > 1 || len(sh.Inline) == 1 && !digestRE.MatchString(sh.Inline[0]) {
				sh.Inline = []string{digest(strings.Join(sh.Inline, "\n") + "\n")}
			}
			s.Shell = &sh
		}
	}
	return steps
}

// values returns the hashes of variables. An empty value gets one too, to distinguish it from an unset variable.
func values(vars map[string]string) map[string]string {
	all := make(map[string]string, len(vars))
	for name, v := range vars {
		if all[name] = digest(v); v == "" {
			all[name] = hashOf("")
		}
	}
	return all
}

var digestRE = lazyregexp.New(`^redacted:[0-9a-f]{64}$`)

// digest returns the hash of a text that is neither empty nor such a hash, and otherwise the text.
func digest(text string) string {
	if text == "" || digestRE.MatchString(text) {
		return text
	}
	return hashOf(text)
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "redacted:" + hex.EncodeToString(sum[:])
}

// Hidden replaces the values of steps in a Change, because any of them may be sensitive in Terraform.
const Hidden = "(a value)"

func hide(value string) string {
	if value == "" {
		return ""
	}
	return Hidden
}

// reordered returns a change if the steps common to both specs are in a different order, since that is their execution
// order.
func reordered(from, to *Spec) []Change {
	if from == nil || to == nil {
		return []Change{}
	}
	names := func(steps, others []Step) (names []string) {
		for _, s := range steps {
			if slices.ContainsFunc(others, func(o Step) bool { return o.Name == s.Name }) {
				names = append(names, s.Name)
			}
		}
		return names
	}
	was, is := names(from.Provision, to.Provision), names(to.Provision, from.Provision)
	if slices.Equal(was, is) {
		return []Change{}
	}
	return []Change{{Attribute: "provision", From: strings.Join(was, ", "), To: strings.Join(is, ", ")}}
}

// Secrets holds the secret values that a spec's steps refer to. They are sent with the spec, kept only in the agent's
// memory, and never appear in a record, status, log or error. A restarted agent has no secrets until it receives the
// next spec.
type Secrets map[string]string

// String implements fmt.Stringer: no value is ever printed.
func (Secrets) String() string { return "(secrets)" }

// GoString implements fmt.GoStringer.
func (Secrets) GoString() string { return "agentapi.Secrets{…}" }

// SpecRequest is the body of PUT /v1/spec.
type SpecRequest struct {
	Spec
	Secrets Secrets `json:"secrets,omitempty"`
}
