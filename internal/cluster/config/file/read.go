// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package file reads a cluster's configuration from an HCL or JSON file, for use without Terraform. The file has the
// attributes of a holdfast_cluster, with the same names, nesting and defaults. Problems are reported together, each
// with its line and attribute.
//
// A file is parsed into a textfile.Value (tree.go), decoded into the types of package config (fill.go), and then
// validated by config.Validate.
//
// HCL is parsed by the same library as the engine's configuration. That library does not evaluate expressions, so
// Terraform expressions are rejected rather than treated as literal text.
package file

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/defaults"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Version is the newest version of the format.
const Version = 1

// maxFile is the maximum file size in bytes. It exceeds the agent's request limit.
const maxFile = 16 << 20

// Cluster is the content of a configuration file.
type Cluster struct {
	Spec spec.Cluster
	// Secrets holds the secrets of the provisioning steps, the gossip key and the DNS token.
	Secrets agentapi.Secrets
	// Certificates holds the certificates from an external CA, by node.
	Certificates map[string]agentapi.KeyPair
	// Create, Update and Delete are timeouts. Zero selects the default.
	Create, Update, Delete time.Duration
	// Cautions are warnings about the configuration.
	Cautions []problem.Error
}

// document is a whole file.
type document struct {
	config.Document
	Version        int64    `tfsdk:"version"`
	SecretsVersion *string  `tfsdk:"provision_secrets_version"` // ignored: agents detect which secrets changed
	Timeouts       timeouts `tfsdk:"timeouts"`
}

type timeouts struct {
	Create string `tfsdk:"create"`
	Update string `tfsdk:"update"`
	Delete string `tfsdk:"delete"`
}

// Problems lists the errors in a file.
type Problems []problem.Error

func (ps Problems) Error() string {
	var all []string
	for _, p := range ps {
		all = append(all, p.Error())
	}
	return strings.Join(all, "\n")
}

// Read reads the file at path. Relative paths in it are resolved against the file's directory. Any error is a
// [Problems].
func Read(path string) (*Cluster, error) {
	text, err := read(path)
	if err != nil {
		return nil, Problems{problem.From("The file cannot be read", err, "Specify a cluster configuration file.")}
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, Problems{problem.From("The file cannot be read", err, "")}
	}
	return Parse(text, dir)
}

func read(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s is a directory", path)
	}
	if err != nil {
		return nil, err
	}
	return textfile.Read(path, maxFile)
}

// Parse parses the contents of a file, resolving relative paths against dir.
func Parse(text []byte, dir string) (*Cluster, error) {
	f := filler{lines: map[string]int{}}
	tree, unreadable := f.parse(text)
	if unreadable != nil {
		return nil, Problems{*unreadable}
	}
	d := document{Document: config.Document{Cluster: config.New()}, Version: Version}
	f.fill(tree, &d)
	if d.Version != Version {
		return nil, Problems{{Field: "version", What: "Unsupported file version", Why: fmt.Sprintf("version = %d, but this binary supports %d", d.Version, Version),
			Next: "Use the newest holdfast."}}
	}
	if len(f.problems) == 0 && d.Local != nil {
		if !filepath.IsAbs(d.Local.Directory) {
			d.Local.Directory = filepath.Join(dir, d.Local.Directory)
		}
		d.Local.Directory = filepath.Clean(d.Local.Directory)
	}
	if d.RestoreFrom != "" && !filepath.IsAbs(d.RestoreFrom) && !options.IsRestoreSource(d.RestoreFrom) {
		d.RestoreFrom = filepath.Join(dir, d.RestoreFrom)
	}
	if d.Binary != "" && !filepath.IsAbs(d.Binary) {
		d.Binary = filepath.Join(dir, d.Binary)
	}
	for _, s := range d.Provision {
		s.Resolve(dir)
	}
	c := &Cluster{Secrets: spec.WithEngineSecrets(d.Secrets, d.GossipKey, d.DNSToken), Certificates: d.Certificates}
	if len(f.problems) == 0 {
		f.check(&d, c)
	}
	if len(f.problems) > 0 {
		return nil, f.sortedProblems()
	}
	for i := range c.Cautions {
		c.Cautions[i] = f.withLine(c.Cautions[i])
	}
	return c, nil
}

// check validates a decoded file and fills in c, which is complete only if no problem was recorded.
func (f *filler) check(d *document, c *Cluster) {
	if d.GCE != nil {
		f.problems = Problems{{What: "gce is set", Why: "this command does not create machines on Compute Engine", Next: "Use Terraform, or use ssh for existing machines."}}
		return
	}
	source := config.Source{Set: map[string]bool{}, ZeroIsUnset: true}
	for at := range f.lines {
		source.Set[at] = true
	}
	f.problems, c.Cautions = config.Validate(d.Document, source)
	timeout := func(at, text string) time.Duration {
		if p := config.Duration(text); p != nil && text != "" {
			f.problems = append(f.problems, problem.Error{Field: at, What: p.What, Why: fmt.Sprintf("%s = %q: %s", at, text, p.Why), Next: p.Next})
		}
		limit, _ := time.ParseDuration(text) // zero selects the default
		return limit
	}
	c.Create, c.Update, c.Delete = timeout("timeouts.create", d.Timeouts.Create), timeout("timeouts.update", d.Timeouts.Update), timeout("timeouts.delete", d.Timeouts.Delete)
	var err error
	if c.Spec, err = d.Spec(); err != nil && len(f.problems) == 0 {
		f.problems = Problems{problem.Of(err)}
	}
	if c.Spec.Backup != nil && d.Omitted(source).Retention {
		c.Spec.Backup.RetainAge = defaults.RetainAge
	}
}

// sortedProblems returns the problems in file order, each with its line number.
func (f *filler) sortedProblems() Problems {
	all := Problems{}
	for _, p := range f.problems {
		all = append(all, f.withLine(p))
	}
	slices.SortStableFunc(all, func(a, b problem.Error) int { return f.line(a.Field) - f.line(b.Field) })
	return all
}

// withLine prefixes the problem's reason with its line number.
func (f *filler) withLine(p problem.Error) problem.Error {
	if line := f.line(p.Field); line > 0 {
		p.Why = fmt.Sprintf("line %d: %s", line, p.Why)
	}
	return p
}

// line returns the line of an attribute or, if it is unset, of its nearest parent. It returns 0 for the file as a
// whole.
func (f *filler) line(at string) int {
	for at != "" {
		if line, ok := f.lines[at]; ok {
			return line
		}
		at = at[:max(strings.LastIndexByte(at, '.'), 0)]
	}
	return 0
}
