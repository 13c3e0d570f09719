// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// FromSpec returns the logs.yaml of a node whose spec has log.buffering and no log_sinks.
func FromSpec(b *agentapi.Buffering, dir string) ([]byte, error) { return Render(b, nil, dir) }

// sinkDocument is one sink in logs.yaml.
type sinkDocument struct {
	Channels     string `yaml:"channels,omitempty"`
	Filter       string `yaml:"filter,omitempty"`
	Format       string `yaml:"format,omitempty"`
	Address      string `yaml:"address,omitempty"`
	Net          string `yaml:"net,omitempty"`
	Facility     string `yaml:"facility,omitempty"`
	Timeout      string `yaml:"timeout,omitempty"`
	MaxFileSize  string `yaml:"max-file-size,omitempty"`
	MaxGroupSize string `yaml:"max-group-size,omitempty"`
}

// Render returns the logs.yaml for log.buffering and log_sinks of a spec. Files are in dir. With buffering, the whole
// log goes to a file, and standard error only gets warnings and errors, because it is not rotated while an engine runs.
func Render(b *agentapi.Buffering, sinks []options.LogSink, dir string) ([]byte, error) {
	type buffering struct {
		MaxStaleness     string `yaml:"max-staleness"`
		FlushTriggerSize string `yaml:"flush-trigger-size"`
		MaxBufferSize    string `yaml:"max-buffer-size"`
	}
	type group = map[string]sinkDocument
	var doc struct {
		FileDefaults struct {
			Dir            string     `yaml:"dir"`
			BufferedWrites bool       `yaml:"buffered-writes"`
			Buffering      *buffering `yaml:"buffering,omitempty"`
		} `yaml:"file-defaults"`
		Sinks struct {
			Stderr sinkDocument     `yaml:"stderr,omitempty"`
			Groups map[string]group `yaml:",inline"`
		} `yaml:"sinks"`
	}
	doc.FileDefaults.Dir, doc.FileDefaults.Buffering = dir, (*buffering)(b)
	files := group{}
	if b != nil {
		doc.Sinks.Stderr.Filter, files[defaultGroup] = "WARNING", sinkDocument{}
	}
	if len(sinks) > 0 { // without file-groups, the default group is implied
		doc.Sinks.Groups = map[string]group{"file-groups": files}
	}
	for _, s := range sinks {
		kind := s.Type + "-servers"
		if s.Type == options.FileSink {
			kind = "file-groups"
		}
		if doc.Sinks.Groups[kind] == nil {
			doc.Sinks.Groups[kind] = group{}
		}
		doc.Sinks.Groups[kind][s.Name] = sinkDocument{s.Channels, s.Filter, s.Format, s.Address, s.Net, s.Facility, s.Timeout, s.MaxFileSize, s.MaxGroupSize}
	}
	text, err := yaml.Marshal(doc)
	if err == nil {
		_, err = Parse(text, dir) // an invalid file would prevent the engine from starting
	}
	if err != nil {
		return nil, fmt.Errorf("logs.yaml: %w", err)
	}
	return append([]byte("# Written by the host agent from the node's spec.\n"), text...), nil
}

// Values describes the sinks by attribute, for agentapi.Compare. It omits what may be secret: HTTP headers, and all of
// a URL but its host.
func (c *Config) Values() map[string]string {
	values := map[string]string{}
	add := func(s Sink, kind string, more ...string) {
		at := "log_sinks." + s.Name[strings.Index(s.Name, ".")+1:] + "."
		channels := "all"
		if s.AuditOnly {
			channels = auditChannel
		}
		b := s.Buffering
		more = append(more, "type", kind, "channels", channels, "filter", s.Filter.String(), "format", string(s.Format),
			"buffering", fmt.Sprintf("%v, %d of %d bytes", b.MaxStaleness, b.FlushTriggerSize, b.MaxBufferSize))
		for i := 0; i < len(more); i += 2 {
			values[at+more[i]] = more[i+1]
		}
	}
	add(c.Stderr, "stderr")
	for _, f := range c.Files {
		add(f.Sink, options.FileSink, "dir", f.Dir, "permissions", f.Permissions.String(),
			"max_file_size", strconv.FormatInt(f.MaxFileSize, 10), "max_group_size", strconv.FormatInt(f.MaxGroupSize, 10))
	}
	for _, s := range c.Syslog {
		add(s.Sink, options.SyslogSink, "net", s.Net, "address", s.Address, "facility", strconv.Itoa(s.Facility))
	}
	for _, h := range c.HTTP {
		if u, err := url.Parse(h.Address); err == nil {
			add(h.Sink, options.HTTPSink, "address", u.Scheme+"://"+u.Host, "timeout", h.Timeout.String())
		}
	}
	for _, f := range c.Fluent {
		add(f.Sink, options.FluentSink, "address", f.Address)
	}
	return values
}
