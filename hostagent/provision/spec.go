// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// FromSpec converts the steps of a spec and fills in the secrets that are known. The error is an *problem.Cause.
func FromSpec(steps []agentapi.Step, secrets agentapi.Secrets) ([]Step, error) {
	all := []Step{}
	for i, s := range steps {
		p := parser{at: agentapi.PartProvision + "." + cmp.Or(s.Name, strconv.Itoa(i)), secrets: secrets}
		step := Step{
			Name: s.Name, Only: s.Only, Except: s.Except, Retries: s.Retries, Then: s.Then, SHA256: s.SHA256,
			PauseBefore: p.duration("pause_before", s.PauseBefore), Timeout: p.duration("timeout", s.Timeout), Backoff: p.duration("backoff", s.Backoff),
		}
		if f := s.File; f != nil {
			step.File = &File{Path: f.Path, Content: f.Content, Template: f.Template, Source: f.Source, Owner: f.Owner, Group: f.Group,
				Mode: p.mode("file.mode", f.Mode), Vars: p.values("file.secret_vars", f.Vars, f.SecretVars)}
		}
		if sh := s.Shell; sh != nil {
			step.Shell = &Shell{Inline: sh.Inline, Script: sh.Script, Scripts: sh.Scripts, Interpreter: sh.Interpreter,
				User: sh.User, Dir: sh.Dir, ValidExitCodes: sh.ValidExitCodes, Env: p.values("shell.secret_env", sh.Env, sh.SecretEnv)}
		}
		if p.err != nil {
			return nil, p.err
		}
		all = append(all, step)
	}
	return all, nil
}

// parser reads the fields of one step and keeps the first error.
type parser struct {
	at      string
	secrets agentapi.Secrets
	err     *problem.Cause
}

func (p *parser) bad(field, value, why, next string) {
	if p.err == nil {
		field = p.at + "." + field
		p.err = &problem.Cause{What: "the provisioning steps are refused", Why: fmt.Sprintf("%s = %q: %s", field, value, why), Next: next, Field: field}
	}
}

func (p *parser) duration(field, text string) time.Duration {
	if text == "" {
		return 0
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		p.bad(field, text, "not a duration", "Use a duration such as 30s or 5m.")
	}
	return d
}

func (p *parser) mode(field, text string) fs.FileMode {
	if text == "" {
		return 0
	}
	m, err := strconv.ParseUint(text, 8, 32)
	switch next := "Use an octal number such as 0644."; {
	case err != nil:
		p.bad(field, text, "not an octal number", next)
	case m == 0:
		p.bad(field, text, "the file would be unreadable", next)
	case m > uint64(fs.ModePerm): // higher bits have other meanings in fs.FileMode
		p.bad(field, text, "contains more than permission bits", next)
	}
	return fs.FileMode(m)
}

// values merges plain and secret variables.
func (p *parser) values(field string, plain, secret map[string]string) map[string]Value {
	all := map[string]Value{}
	for name, text := range plain {
		all[name] = Plain(text)
	}
	for _, name := range slices.Sorted(maps.Keys(secret)) {
		of := secret[name]
		if _, ok := all[name]; ok {
			p.bad(field+"."+name, "…", "a variable "+name+" that is not a secret also exists", "Specify only one of them.")
		}
		if of == "" {
			p.bad(field+"."+name, of, "not the name of a secret", "Specify one of the secrets that are sent with the spec.")
		}
		if text, ok := p.secrets[of]; ok {
			all[name] = Secret(text)
		} else {
			all[name] = Unknown(of)
		}
	}
	return all
}
