// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// A Change is one step toward a configuration that starts.
type Change struct {
	Why string `json:"why"`
	// Add is HCL for a file that is read after the others.
	Add string `json:"add,omitempty"`
	// Next is what an operator has to do, besides Add or in its place.
	Next string `json:"next,omitempty"`
	// Source and Line are the position of the key that has to be edited, if there is one.
	Source string `json:"source,omitempty"`
	Line   int    `json:"line,omitempty"`
}

// Changes returns all changes that a configuration needs. It finds each by applying the earlier ones, and assumes a plausible
// value where only an operator can choose one.
//
// build returns the configuration without reading the files that it names. inspect returns the changes that those files need;
// certificates is false if they do not exist until the other changes are made.
func (in Input) Changes(build func(*Source) (*Config, error), inspect func(s *Source, certificates bool) []Change) []Change {
	d := &draft{original: in, build: build}
	for {
		s, c, err := d.try(d.changes)
		if err != nil {
			if !d.resolve(s, err) {
				return append(d.changes, edit(err, nil))
			}
			continue
		}
		d.dropUnneeded()
		for _, invalid := range c.Invalid {
			d.changes = append(d.changes, edit(invalid, s.blame(invalid)))
		}
		return append(d.changes, inspect(s, !d.newCertificates)...)
	}
}

// A draft is a configuration with the changes so far.
type draft struct {
	original Input
	build    func(*Source) (*Config, error)

	changes []Change
	// detour has the keys that an operator must edit.
	detour
}

// try builds the configuration with some changes. Unlike Config, it fails for every security key that is not enforced.
func (d *draft) try(changes []Change) (*Source, *Config, error) {
	in := d.original
	in.Fragments = slices.Clone(in.Fragments)
	for _, c := range changes {
		if c.Add != "" {
			in.Fragments = append(in.Fragments, c.Add)
		}
	}
	s, err := d.load(in)
	if err != nil {
		return s, nil, err
	}
	c, err := d.build(s)
	if err == nil {
		err = s.File.checkValues()
	}
	if err != nil {
		return s, nil, err
	}
	if all := slices.Concat(c.Unenforced, c.Misspelled); len(all) > 0 {
		return s, nil, &unenforcedError{all[0]}
	}
	return s, c, nil
}

// resolve adds the change for an error, and reports whether the search can continue. Each addition is used once.
func (d *draft) resolve(s *Source, err error) bool {
	if u, ok := errors.AsType[*unenforcedError](err); ok { // an error of Config describes all such keys together
		err = &problem.Cause{Why: u.Error(), Next: u.Next + ".", Field: u.Key, Err: u}
	}
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok || e.Field == "" {
		return false
	}
	explained := d.explains(e) // an earlier change then covers it
	if explained && errors.Is(e, errPlaintext) && d.assume("allow_plaintext") {
		return true
	}
	if change := d.addition(s, e); !explained && change.Add != "" && !slices.ContainsFunc(d.changes, func(c Change) bool { return c.Add == change.Add }) {
		change.Why = e.Why
		if errors.Is(e, errPlaintext) && d.assumed[e.Field] { // the error quotes the stand-in
			change.Why = "the corrected " + e.Field + " may not be a loopback address, and TLS is not enabled"
		}
		d.changes = append(d.changes, change)
		return true
	}
	if keys := s.blame(e); len(keys) > 0 {
		if !explained {
			d.assume(e.Field)
			d.changes = append(d.changes, edit(e, keys))
		}
		d.dropped = append(d.dropped, keys...)
		return true
	}
	reported := explained || (d.caused(e) && table().row(e.Field).standIn == nil)
	if _, ok := d.bypass(s, e); !ok {
		return false
	}
	if !reported {
		d.changes = append(d.changes, edit(e, nil))
	}
	return true
}

// edit returns the change for an error that an operator must resolve, at the keys that cause it.
func edit(err error, keys []Key) Change {
	p := problem.Of(err)
	c := Change{Why: p.Why, Next: p.Next}
	if e, ok := errors.AsType[*problem.Cause](err); ok && e.Why != "" {
		c.Why = e.Why // without the words that all refusals start with
	}
	if len(keys) > 0 {
		c.Source, c.Line = keys[0].Source, keys[0].Line
	}
	return c
}

// addition returns the keys that resolve an error and keep what the configuration means in Consul. Add is empty if there are none.
func (d *draft) addition(s *Source, e *problem.Cause) Change {
	f := s.File
	u, unenforced := errors.AsType[*unenforcedError](e)
	switch {
	case errors.Is(e, errPlaintext) && f.AllowPlaintext == nil: // only an operator may revoke an explicit false
		return Change{Add: "allow_plaintext = true", Next: "As in Consul, other machines can then connect without TLS: restrict the ports with a firewall."}
	case unenforced && u.Key == "acl" && f.ACL.Enabled == nil && f.isClient():
		return Change{Add: "acl { enabled = true }", Next: "This makes the client node use its tokens, and does not change the cluster."}
	case unenforced && u.Key == "acl" && f.ACL.Enabled == nil:
		return Change{Add: "acl { enabled = false }", Next: "As in Consul, the block then has no effect. Use true to enable ACLs."}
	case unenforced && strings.HasPrefix(u.Next, addCertificates) && f.nodeFiles() == Certificates{}:
		d.newCertificates = true
		return d.certificates(f)
	case e.Field == "cert_file" && f.isClient() && !f.AutoEncrypt.TLS && f.nodeFiles().Key == "":
		return Change{Add: "auto_encrypt { tls = true }", Next: "Every node needs a certificate. Set auto_encrypt.allow_tls on the servers, which then issue one."}
	case strings.HasSuffix(e.Field, "data_dir") && f.DataDir == "" && len(f.Stores) == 0:
		return Change{Add: `data_dir = "/var/lib/holdfast"`}
	}
	return Change{}
}

// certificates returns the change that gives a node certificates, in a directory next to its configuration.
func (d *draft) certificates(f *File) Change {
	dir := "/etc/holdfast"
	if in := &d.original; len(in.Dirs) > 0 {
		dir = in.Dirs[0]
	} else if len(in.Files) > 0 {
		dir = filepath.Dir(in.Files[0])
	}
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	name, _ := f.nodeName() // Config reports the error
	node := shell.Word(name)
	if f.isClient() {
		node += " --client-node"
	} else {
		node += " --server"
	}
	dir = filepath.Join(dir, "holdfast-certs")
	return Change{Add: fmt.Sprintf("certs_dir = %q", dir), Next: fmt.Sprintf(`Create one CA for the whole cluster, and then this node's certificate:
  holdfast cert create-ca --certs-dir=ca
  holdfast cert create-node %s --certs-dir=ca --overwrite
  install -D -m 600 -t %s ca/ca.crt ca/node.crt ca/node.key`, node, shell.Word(dir))}
}

// dropUnneeded removes the additions that later ones have made unnecessary, as certificates may do for allow_plaintext.
func (d *draft) dropUnneeded() {
	for i := 0; i < len(d.changes); i++ {
		if d.changes[i].Add == "" {
			continue
		}
		without := slices.Delete(slices.Clone(d.changes), i, i+1)
		if _, _, err := d.try(without); err == nil {
			d.changes, i = without, i-1
		}
	}
}

// FormatChanges returns changes as a file of HCL. What an operator has to do is in its comments.
func FormatChanges(changes []Change) string {
	var b strings.Builder
	comment := func(text string) {
		for line := range strings.Lines(text) {
			b.WriteString("# " + strings.TrimRight(line, "\r\n") + "\n")
		}
	}
	for i, c := range changes {
		if i > 0 {
			b.WriteString("\n")
		}
		switch {
		case c.Line > 0:
			comment(fmt.Sprintf("TO DO in %s:%d: %s", c.Source, c.Line, c.Why))
		case c.Source != "":
			comment(fmt.Sprintf("TO DO in %s: %s", c.Source, c.Why))
		case c.Add == "":
			comment("TO DO: " + c.Why)
		default:
			comment(c.Why)
		}
		if comment(c.Next); c.Add != "" {
			b.WriteString(c.Add + "\n")
		}
	}
	return b.String()
}
