// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// maxClockSkew is the difference between two servers' times of day above which it is reported. Replication does not depend on
// them, but the expiry of tokens, certificates and the history of keys does.
const maxClockSkew = 5 * time.Second

// clockReport returns the response to askClock.
func (m *Mux) clockReport(to string) []byte {
	return binary.LittleEndian.AppendUint64([]byte{byte(m.reportTo(to))}, uint64(m.timeOfDay().UnixMilli()))
}

// compareClock reads the time in the response to a ping, and returns how far this server's clock is ahead of it.
func (m *Mux) compareClock(response io.Reader, sent time.Time) (time.Duration, error) {
	var b [8]byte
	if _, err := io.ReadFull(response, b[:]); err != nil {
		return 0, err
	}
	ahead := m.timeOfDay().Sub(time.UnixMilli(int64(binary.LittleEndian.Uint64(b[:]))))
	if ahead > 0 { // the response may be as old as the request
		ahead = max(0, ahead-time.Since(sent))
	}
	return ahead, nil
}

// ClockProblem reports a clock that differs from those of most servers that respond, or returns nil.
func (m *Mux) ClockProblem() *api.Problem {
	m.mu.Lock()
	defer m.mu.Unlock()
	compared := 0
	var differences []string
	for to, p := range m.mu.paths {
		last := p.pong.Load()
		if !last.recent() {
			continue
		}
		compared++
		switch ahead := last.ahead.Round(time.Second); {
		case ahead > maxClockSkew:
			differences = append(differences, fmt.Sprintf("%v ahead of %s", ahead, to.ID))
		case ahead < -maxClockSkew:
			differences = append(differences, fmt.Sprintf("%v behind %s", ahead.Abs(), to.ID))
		}
	}
	if 2*len(differences) <= compared {
		return nil
	}
	slices.Sort(differences)
	return &api.Problem{
		Kind: string(health.ClockSkew), What: "the clock differs from those of the other servers", Why: "it is " + strings.Join(differences, ", "),
		Next: "Check the time synchronization of the servers. Until then, tokens, certificates and the history of keys may expire early or late",
	}
}
