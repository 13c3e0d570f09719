// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"cmp"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// A consulFile has what distinguishes log_file from a file group.
type consulFile struct {
	name   string
	period time.Duration
	// keep is the number of rotated files to keep: all if it is 0, and none if it is negative.
	keep int
}

// AddOptions applies Consul's keys, which must be valid: log_json, and log_file with those for its rotation.
func (c *Config) AddOptions(o *options.Options) (warnings []string, err error) {
	format := Text
	if o.LogJSON != nil && *o.LogJSON {
		format = JSON
		c.Stderr.Format = JSON
	}
	if o.LogFile == "" {
		return nil, nil
	}
	dir, name, err := splitLogFile(o.LogFile)
	if err != nil {
		return nil, err
	}
	period, err := time.ParseDuration(cmp.Or(o.LogRotateDuration, options.Default("log_rotate_duration")))
	if err != nil {
		return nil, err
	}
	f := File{
		Sink: Sink{Name: "log_file", Filter: hclog.Trace, Format: format, Buffering: unbuffered},
		Dir:  dir, MaxFileSize: int64(o.LogRotateBytes), Permissions: 0o640,
		consul: &consulFile{name: name, period: period, keep: o.LogRotateMaxFiles},
	}
	for _, group := range c.Files {
		if group.Filter < hclog.Off && group.path() == f.path() { // the group would overwrite the lines of log_file
			return []string{"log_file is ignored: the sink " + group.Name + " writes to the same file"}, nil
		}
	}
	c.Files = append(c.Files, f)
	return nil, nil
}

// splitLogFile returns the absolute directory and the name of the file that a value of log_file means.
func splitLogFile(logFile string) (dir, name string, err error) {
	dir, name = filepath.Split(logFile)
	dir, err = filepath.Abs(dir)
	return dir, cmp.Or(name, "consul.log"), err
}

// affixes returns what surrounds the time in the name of a rotated file.
func (f *consulFile) affixes() (prefix, suffix string) {
	extension := filepath.Ext(f.name)
	return strings.TrimSuffix(f.name, extension) + "-", cmp.Or(extension, ending)
}

// rotatedName returns Consul's name for a file that is rotated at a time, so that log shippers find it.
func (f *consulFile) rotatedName(at time.Time) string {
	prefix, suffix := f.affixes()
	return prefix + strconv.FormatInt(at.UnixNano(), 10) + suffix
}

// minRotationTime excludes the files of other programs, such as consul-2.log or consul-20270102.log.
const minRotationTime = 1e17

// rotationTime is the inverse of rotatedName.
func (f *consulFile) rotationTime(name string) (time.Time, bool) {
	prefix, suffix := f.affixes()
	stem, hasPrefix := strings.CutPrefix(name, prefix)
	stem, hasSuffix := strings.CutSuffix(stem, suffix)
	nanoseconds, err := strconv.ParseInt(stem, 10, 64)
	return time.Unix(0, nanoseconds), hasPrefix && hasSuffix && err == nil && nanoseconds >= minRotationTime
}

// due reports whether a period has ended since the last write. Periods are aligned with the clock, so that restarts and reloads do
// not postpone a rotation.
func (f *consulFile) due(written, now time.Time) bool {
	return now.Truncate(f.period).After(written)
}

// excess returns how many of the rotated files must be deleted.
func (f *consulFile) excess(rotated int) int {
	if f.keep == 0 {
		return 0
	}
	return max(rotated-max(f.keep, 0), 0)
}
