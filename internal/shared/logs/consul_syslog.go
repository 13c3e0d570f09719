// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// syslogSockets are where systems have the socket of their syslog daemon.
var syslogSockets = []string{"/dev/log", "/var/run/syslog", "/var/run/log"}

const consulFacility = "local0"

// AddSyslog adds the sink of Consul's enable_syslog, whose messages name a program. It must follow AddOptions.
func (c *Config) AddSyslog(program, facility string) error {
	number, known := facilities[strings.ToLower(cmp.Or(facility, consulFacility))]
	if !known {
		return &problem.Cause{
			What: "the configuration is refused", Why: fmt.Sprintf("syslog_facility = %q: not a facility", facility),
			Next: "Use a facility such as LOCAL0 or DAEMON.", Field: "syslog_facility",
		}
	}
	found := slices.IndexFunc(syslogSockets, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
	c.Syslog = append(c.Syslog, Syslog{
		Sink: Sink{Name: "enable_syslog", Filter: hclog.Trace, Format: c.Stderr.Format, Buffering: unbuffered},
		Net:  "unix", Address: syslogSockets[max(found, 0)], Facility: number, program: program,
	})
	return nil
}

// localHeader returns the header of syslog(3), which is the only one that journald parses. As in Consul, the levels info and debug
// have the severities notice and info.
func (o *syslogOutput) localHeader(r record) []byte {
	level := severity(r.level)
	if r.level == hclog.Info || r.level == hclog.Debug {
		level--
	}
	return fmt.Appendf(nil, "<%d>%s %s[%d]: ", o.Facility*8+level, r.at.Local().Format(time.Stamp), o.program, o.pid)
}
