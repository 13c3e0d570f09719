// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Serf and memberlist report misconfiguration only in their logs, and repeatedly. knownWarnings maps such lines to
// actionable warnings, each logged at most once per quietTime. Their original lines are logged at trace level.
var knownWarnings = []struct {
	pattern *lazyregexp.Regexp
	text    string
}{
	{lazyregexp.New(`No installed keys could decrypt|[Rr]emote state is encrypted and encryption is not configured|[Ee]ncryption is configured but remote state is not encrypted`),
		"another node has a different gossip key, or none: set the same encrypt on all nodes of the cluster"},
	{lazyregexp.New(`(?:Name conflict for|Conflicting address for) '?([^' ]+?)'?[ .]`),
		"two nodes have the name $1: give each a unique name; until then, other nodes see only one of them"},
}

var refutation = lazyregexp.New(`memberlist: Refuting a (suspect|dead) message`)

const quietTime = 10 * time.Minute

// translator forwards serf's log to an hclog.Logger.
type translator struct {
	log hclog.Logger
	// refuted is called when the node refutes its failure, for which memberlist has no event. It may be nil, and must not block.
	refuted func()

	mu         sync.Mutex
	lastLogged map[string]time.Time // when each warning was last logged; at most maxWarnings entries
}

const maxWarnings = 64

// Write implements io.Writer. It gets one line at a time.
func (t *translator) Write(b []byte) (int, error) {
	line := string(bytes.TrimSpace(b))
	if t.refuted != nil && refutation.MatchString(line) {
		t.refuted()
	}
	for _, p := range knownWarnings {
		if m := p.pattern.Compiled().FindStringSubmatchIndex(line); m != nil {
			text := string(p.pattern.Compiled().ExpandString(nil, p.text, line, m))
			if t.shouldLog(text) {
				t.log.Warn(text)
			}
			break
		}
	}
	if _, text, ok := strings.Cut(line, "] "); ok {
		line = text
	}
	t.log.Trace(line)
	return len(b), nil
}

func (t *translator) shouldLog(text string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.lastLogged[text]) < quietTime {
		return false
	}
	if t.lastLogged == nil || len(t.lastLogged) >= maxWarnings {
		t.lastLogged = map[string]time.Time{}
	}
	t.lastLogged[text] = time.Now()
	return true
}
