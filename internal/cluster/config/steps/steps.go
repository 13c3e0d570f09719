// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package steps defines the configuration of provisioning steps, and validates it without contacting an agent.
package steps

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// The provisioning steps, as Go values.
type (
	// OnNode is a cluster's step, optionally restricted to some nodes.
	OnNode struct {
		Object

		Only   []string `tfsdk:"only"`
		Except []string `tfsdk:"except"`
	}
	// Object is a step.
	Object struct {
		Name        string  `tfsdk:"name"`
		PauseBefore *string `tfsdk:"pause_before"`
		Timeout     *string `tfsdk:"timeout"`
		Retries     *int64  `tfsdk:"retries"`
		Backoff     *string `tfsdk:"backoff"`
		Then        *string `tfsdk:"then"`
		File        *File   `tfsdk:"file"`
		Shell       *Shell  `tfsdk:"shell"`
		// GeneratedBy only postpones the reading of the local files, while Terraform does not know it.
		GeneratedBy *string `tfsdk:"generated_by"`
	}
	// File is a step that writes a file, or uploads a file or a directory.
	File struct {
		Path       string            `tfsdk:"path"`
		Content    *string           `tfsdk:"content"`
		Template   *string           `tfsdk:"template"`
		Source     *string           `tfsdk:"source"`
		Vars       map[string]string `tfsdk:"vars"`
		SecretVars map[string]string `tfsdk:"secret_vars"`
		Owner      *string           `tfsdk:"owner"`
		Group      *string           `tfsdk:"group"`
		Mode       *string           `tfsdk:"mode"`
	}
	// Shell is a step that runs commands.
	Shell struct {
		Inline         []string          `tfsdk:"inline"`
		Script         *string           `tfsdk:"script"`
		Scripts        []string          `tfsdk:"scripts"`
		Interpreter    []string          `tfsdk:"interpreter"`
		Env            map[string]string `tfsdk:"env"`
		SecretEnv      map[string]string `tfsdk:"secret_env"`
		User           *string           `tfsdk:"user"`
		Dir            *string           `tfsdk:"dir"`
		ValidExitCodes []int64           `tfsdk:"valid_exit_codes"`
	}
)

// Spec converts the step to the agent's format. It lacks the hash of its local files; see [WithSums].
func (o Object) Spec() agentapi.Step {
	s := agentapi.Step{
		Name: o.Name, PauseBefore: deref(o.PauseBefore), Timeout: deref(o.Timeout),
		Retries: int(deref(o.Retries)), Backoff: deref(o.Backoff), Then: deref(o.Then),
	}
	if f := o.File; f != nil {
		s.File = &agentapi.FileStep{Path: f.Path, Content: deref(f.Content), Template: deref(f.Template), Source: deref(f.Source),
			Vars: f.Vars, SecretVars: f.SecretVars, Owner: deref(f.Owner), Group: deref(f.Group), Mode: deref(f.Mode)}
	}
	if sh := o.Shell; sh != nil {
		s.Shell = &agentapi.ShellStep{Inline: sh.Inline, Script: deref(sh.Script), Scripts: sh.Scripts, Interpreter: sh.Interpreter,
			Env: sh.Env, SecretEnv: sh.SecretEnv, User: deref(sh.User), Dir: deref(sh.Dir)}
		for _, c := range sh.ValidExitCodes {
			s.Shell.ValidExitCodes = append(s.Shell.ValidExitCodes, int(c))
		}
	}
	return s
}

// Spec converts the step to the agent's format.
func (o OnNode) Spec() agentapi.Step {
	s := o.Object.Spec()
	s.Only, s.Except = o.Only, o.Except
	return s
}

// Of is the inverse of [OnNode.Spec].
func Of(s agentapi.Step) OnNode {
	o := Object{
		Name: s.Name, PauseBefore: nilIfEqual(s.PauseBefore, ""), Timeout: nilIfEqual(s.Timeout, ""),
		Retries: nilIfEqual(int64(s.Retries), 0), Backoff: nilIfEqual(s.Backoff, ""), Then: nilIfEqual(s.Then, ""),
	}
	if f := s.File; f != nil {
		o.File = &File{Path: f.Path, Content: nilIfEqual(f.Content, ""), Template: nilIfEqual(f.Template, ""), Source: nilIfEqual(f.Source, ""),
			Vars: f.Vars, SecretVars: f.SecretVars, Owner: nilIfEqual(f.Owner, ""), Group: nilIfEqual(f.Group, ""), Mode: nilIfEqual(f.Mode, "")}
		if f.Template == "" && f.Source == "" {
			o.File.Content = new(f.Content) // even if it is empty
		}
	}
	if sh := s.Shell; sh != nil {
		o.Shell = &Shell{Inline: sh.Inline, Script: nilIfEqual(sh.Script, ""), Scripts: sh.Scripts, Interpreter: sh.Interpreter,
			Env: sh.Env, SecretEnv: sh.SecretEnv, User: nilIfEqual(sh.User, ""), Dir: nilIfEqual(sh.Dir, "")}
		for _, c := range sh.ValidExitCodes {
			o.Shell.ValidExitCodes = append(o.Shell.ValidExitCodes, int64(c))
		}
	}
	return OnNode{Object: o, Only: s.Only, Except: s.Except}
}

// WithSums returns a copy of steps in which those that upload have the hashes of their local files. sums has them by name.
func WithSums(steps []agentapi.Step, sums map[string]string) []agentapi.Step {
	steps = slices.Clone(steps)
	for i, s := range steps {
		if s.Uploads() {
			steps[i].SHA256 = sums[s.Name]
		}
	}
	return steps
}

// Sums is the inverse of [WithSums]. It returns nil if no step uploads.
func Sums(steps []agentapi.Step) map[string]string {
	sums := map[string]string{}
	for _, s := range steps {
		if s.Uploads() {
			sums[s.Name] = s.SHA256
		}
	}
	if len(sums) == 0 {
		return nil
	}
	return sums
}

// Resolve makes the relative paths of the step's local files relative to dir. It does not clean them, because a final slash
// has a meaning.
func (o Object) Resolve(dir string) {
	resolve := func(path *string) {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = dir + string(filepath.Separator) + *path
		}
	}
	if o.File != nil && o.File.Source != nil {
		resolve(o.File.Source)
	}
	for i := range deref(o.Shell).Scripts {
		resolve(&o.Shell.Scripts[i])
	}
}

// secretNames returns the secrets that a step references, keyed by the referencing attribute.
func secretNames(s agentapi.Step) map[string]string {
	named := map[string]string{}
	if s.File != nil {
		for name, of := range s.File.SecretVars {
			named["file.secret_vars."+name] = of
		}
	}
	if s.Shell != nil {
		for name, of := range s.Shell.SecretEnv {
			named["shell.secret_env."+name] = of
		}
	}
	return named
}

// maxSteps limits the encoded size of a spec's steps to half of the agent's request limit. The other half is left for
// secrets and the rest of the spec.
const maxSteps = agentapi.MaxBody / 2

// Problems validates steps against the names of the cluster's nodes and of the supplied secrets. A nil list skips the
// corresponding check.
func Problems(steps []agentapi.Step, nodes, secrets []string) []problem.Error {
	var all []problem.Error
	for i, s := range steps {
		at := fmt.Sprintf("provision.%d.", i)
		for _, list := range []struct {
			field string
			names []string
		}{{"only", s.Only}, {"except", s.Except}} {
			for j, name := range list.names {
				if nodes != nil && !slices.Contains(nodes, name) {
					all = append(all, problem.Error{Field: fmt.Sprintf("%s%s.%d", at, list.field, j), What: "No such node",
						Why:  fmt.Sprintf("the step %s: %s names %q, which is not one of %s", s.Name, list.field, name, strings.Join(nodes, ", ")),
						Next: "Specify nodes of this cluster."})
				}
			}
		}
		named := secretNames(s)
		for _, field := range slices.Sorted(maps.Keys(named)) {
			if secrets != nil && !slices.Contains(secrets, named[field]) {
				all = append(all, problem.Error{Field: at + field, What: "No such secret",
					Why:  fmt.Sprintf("the step %s: %s must be the name of a secret, but provision_secrets has no such entry", s.Name, field),
					Next: "Add it to provision_secrets, which is not stored in the plan or the state."})
			}
		}
	}
	if b, err := json.Marshal(steps); err == nil && len(b) > maxSteps {
		all = append(all, problem.Error{Field: "provision", What: "The provisioning steps are too large", Why: fmt.Sprintf("the steps have %d bytes in total, and the limit is %d", len(b), maxSteps),
			Next: "Upload large files with source."})
	}
	placeholders := map[string]string{} // local files are read only by a plan
	for _, s := range steps {
		placeholders[s.Name] = strings.Repeat("0", 64)
	}
	checked, err := provision.FromSpec(WithSums(steps, placeholders), nil)
	if err == nil {
		err = provision.Validate(checked)
	}
	return append(all, problemsOf(steps, err)...)
}

// scriptPathRE matches the relative path of a script, which is what script means in Packer.
var scriptPathRE = lazyregexp.New(`^[\w.-][\w./-]*\.(sh|bash|py)$`)

// Problems reports what the agent's format cannot show: a file without content, which would be emptied, and a path in place
// of the text of a script. index is the step's position.
func (o Object) Problems(index int) []problem.Error {
	at := fmt.Sprintf("provision.%d.", index)
	f, sh := deref(o.File), deref(o.Shell)
	switch {
	case (o.File == nil) == (o.Shell == nil): // the agent's check reports it
	case o.File != nil && f.Content == nil && f.Template == nil && deref(f.Source) == "":
		return []problem.Error{{Field: at + "file", What: "The file has no content",
			Why:  fmt.Sprintf("the step %s sets none of source, content and template", o.Name),
			Next: `Set one of them. For an empty file, set content = "".`}}
	case sh.Dir == nil && scriptPathRE.MatchString(deref(sh.Script)):
		return []problem.Error{{Field: at + "shell.script", What: "The script is a path",
			Why:  fmt.Sprintf("the step %s: script is the text of a script, and uploads nothing", o.Name),
			Next: "Put the path of a local script into the list scripts. To run one that is on the machine, use inline."}}
	}
	return nil
}

// Unparsable reports the first duration or file mode that cannot be parsed. Unlike Problems, it accepts steps whose
// other values are missing because they are not known yet.
func Unparsable(steps []agentapi.Step) []problem.Error {
	var parts []agentapi.Step
	for _, s := range steps {
		parts = append(parts, agentapi.Step{Name: s.Name, PauseBefore: s.PauseBefore, Timeout: s.Timeout, Backoff: s.Backoff,
			File: &agentapi.FileStep{Mode: deref(s.File).Mode}})
	}
	_, err := provision.FromSpec(parts, nil)
	return problemsOf(steps, err)
}

// problemsOf converts an error of package provision to a problem at the index of its step. It returns nil for a nil error.
func problemsOf(steps []agentapi.Step, err error) []problem.Error {
	refused, ok := errors.AsType[*problem.Cause](err)
	if !ok {
		return nil
	}
	at := refused.Field
	for i, s := range slices.Backward(steps) { // a duplicate name is reported at the later step
		if rest, ok := strings.CutPrefix(at, "provision."+s.Name); ok && s.Name != "" && (rest == "" || rest[0] == '.') {
			at = fmt.Sprintf("provision.%d%s", i, rest)
			break
		}
	}
	return []problem.Error{{Field: at, What: "Invalid provisioning step", Why: refused.Why, Next: refused.Next}}
}

func deref[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}

// nilIfEqual returns a pointer to value, or nil if value equals base.
func nilIfEqual[T comparable](value, base T) *T {
	if value == base {
		return nil
	}
	return &value
}
