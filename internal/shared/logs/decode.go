// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

var nameRE = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_-]{0,39}$`)

// decode applies the document on top of the defaults.
func (c *Config) decode(root textfile.Value, base string) error {
	file := defaultFile(base)
	syslog := Syslog{Sink: defaultServer(), Net: "udp", Facility: facilities["daemon"]}
	syslog.Format = Text
	http := HTTP{Sink: defaultServer(), Timeout: serverTimeout}
	fluent := Fluent{Sink: defaultServer(), Net: "tcp"}
	var sinks textfile.Value
	// Read the defaults first, regardless of their position in the file.
	err := mapping("", root, keys{
		"file-defaults":   func(at string, n textfile.Value) error { return file.read(at, n, base) },
		"syslog-defaults": syslog.read,
		"http-defaults":   http.read,
		"fluent-defaults": fluent.read,
		"sinks":           func(_ string, n textfile.Value) error { sinks = n; return nil },
	})
	if err != nil {
		return err
	}
	err = mapping("sinks", sinks, keys{
		"stderr": func(at string, n textfile.Value) error { return mapping(at, n, c.Stderr.keys(fileBuffering)) },
		"file-groups": named(&c.Files, file, func(f *File, at string, n textfile.Value) error {
			f.Name = sinkName(at)
			return f.read(at, n, base)
		}),
		"syslog-servers": named(&c.Syslog, syslog, (*Syslog).readServer),
		"http-servers":   named(&c.HTTP, http, (*HTTP).readServer),
		"fluent-servers": named(&c.Fluent, fluent, (*Fluent).readServer),
	})
	if err != nil {
		return err
	}
	if _, ok := sinks.Find("file-groups"); !ok { // as in CockroachDB; "file-groups: {}" disables files
		file.Name = "file-groups." + defaultGroup
		c.Files = append(c.Files, file)
	}
	for i, f := range c.Files {
		if f.BufferedWrite { // the older name of buffering
			c.Files[i].Buffering = Buffering{fileBuffering.MaxStaleness, fileBuffering.FlushTriggerSize, unbufferedSize}
		}
	}
	return c.distinct()
}

// sinkName returns the Name of the sink at a path in the document.
func sinkName(at string) string { return strings.TrimPrefix(at, "sinks.") }

// distinct rejects two groups that write the same file.
func (c *Config) distinct() error {
	paths := map[string]string{}
	for _, f := range c.Files {
		if other, ok := paths[f.path()]; ok {
			return &problem.Cause{What: refused, Why: fmt.Sprintf("sinks.%s and sinks.%s both write %s", other, f.Name, f.path()),
				Next: "Give them different names.", Field: "sinks." + f.Name}
		}
		paths[f.path()] = f.Name
	}
	return nil
}

// path is the file that a group writes.
func (f *File) path() string {
	if f.consul != nil {
		return filepath.Join(f.Dir, f.consul.name)
	}
	return filepath.Join(f.Dir, fileName(strings.TrimPrefix(f.Name, "file-groups."))+".log")
}

// keys returns the keys that every sink supports. A buffering block starts from the inherited values, or from fallback
// if the sink is unbuffered.
func (s *Sink) keys(fallback Buffering) keys {
	return keys{
		"filter":    filter(&s.Filter),
		"format":    format(&s.Format),
		"buffering": buffering(&s.Buffering, fallback),
		"channels":  channels(&s.AuditOnly),
	}
}

func (f *File) read(at string, n textfile.Value, base string) error {
	k := f.keys(fileBuffering)
	k["dir"] = directory(&f.Dir, base)
	k["max-file-size"] = size(&f.MaxFileSize, 0)
	k["max-group-size"] = size(&f.MaxGroupSize, 0)
	k["file-permissions"] = permissions(&f.Permissions)
	k["buffered-writes"] = boolean(&f.BufferedWrite)
	if err := mapping(at, n, k); err != nil {
		return err
	}
	switch {
	case f.BufferedWrite && f.Buffering != unbuffered:
		return wrong(n, at, "buffered-writes is true, and buffering is also set", "Set buffered-writes: false, or buffering: NONE.")
	case f.MaxGroupSize > 0 && f.MaxGroupSize < f.MaxFileSize:
		return wrong(n, at, fmt.Sprintf("max-group-size (%d bytes) is below max-file-size (%d bytes)", f.MaxGroupSize, f.MaxFileSize), "Make the group larger than one file.")
	}
	return nil
}

func (s *Syslog) read(at string, n textfile.Value) error {
	k := s.keys(serverBuffering)
	k["net"] = oneOf(&s.Net, "udp", "udp4", "udp6", "tcp", "tcp4", "tcp6", "unix")
	k["address"] = word(&s.Address)
	k["facility"] = facility(&s.Facility)
	return mapping(at, n, k)
}

// readServer is like read, but for a server instead of the defaults, so it checks the address.
func (s *Syslog) readServer(at string, n textfile.Value) error {
	s.Name = sinkName(at)
	if err := s.read(at, n); err != nil {
		return err
	}
	if s.Net == "unix" {
		if s.Address = cmp.Or(s.Address, "/dev/log"); !filepath.IsAbs(s.Address) {
			return wrong(n, at, fmt.Sprintf("address %q is not the path of a socket", s.Address), "Use an absolute path; /dev/log is the local syslog socket.")
		}
		return nil
	}
	return hostPort(at, n, s.Address)
}

func (h *HTTP) read(at string, n textfile.Value) error {
	method := "POST"
	k := h.keys(serverBuffering)
	k["address"] = word(&h.Address)
	k["timeout"] = duration(&h.Timeout)
	k["method"] = oneOf(&method, "POST")
	k["headers"] = headers(&h.Headers)
	return mapping(at, n, k)
}

// readServer is like read, but for a server instead of the defaults, so it requires an address.
func (h *HTTP) readServer(at string, n textfile.Value) error {
	h.Name = sinkName(at)
	if err := h.read(at, n); err != nil {
		return err
	}
	if why := serverURL(h.Address); why != "" {
		return wrong(n, at, why, "Use a URL such as address: https://logs.example.com/path.")
	}
	return nil
}

func (f *Fluent) read(at string, n textfile.Value) error {
	k := f.keys(serverBuffering)
	k["net"] = oneOf(&f.Net, "tcp", "tcp4", "tcp6")
	k["address"] = word(&f.Address)
	delete(k, "format") // its protocol is JSON
	return mapping(at, n, k)
}

// readServer is like read, but for a server instead of the defaults, so it requires an address.
func (f *Fluent) readServer(at string, n textfile.Value) error {
	f.Name = sinkName(at)
	if err := f.read(at, n); err != nil {
		return err
	}
	return hostPort(at, n, f.Address)
}
