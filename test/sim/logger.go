// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// verbose adds all log output of the servers to the journal.
var verbose = os.Getenv("HOLDFAST_FAULT_TRACE") == "debug"

// logger copies what a process logs into the journal, and observes elections and snapshots. It holds no
// mutex, so a fault can suspend the caller.
type logger struct {
	hclog.Logger // discards
	process      *process
	implied      []any
}

func (l *logger) Named(string) hclog.Logger { return l }

func (l *logger) With(args ...any) hclog.Logger {
	return &logger{l.Logger, l.process, slices.Concat(l.implied, args)}
}

func (l *logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *logger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *logger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger { return log.New(l, "", 0) }

// Write receives the error log of the HTTP servers, which recover from panics.
func (l *logger) Write(line []byte) (int, error) {
	if s := l.process.machine; bytes.Contains(line, []byte("panic serving")) {
		s.w.Fail("%s: %s", s.name, line)
	}
	return len(line), nil
}

func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	if l.process.killed() { // its goroutines still run, but a real process would be gone
		return
	}
	s := l.process.machine
	args = slices.Concat(l.implied, args)
	value := func(key string) string {
		for i := 0; i+1 < len(args); i += 2 {
			if args[i] == key {
				return fmt.Sprint(args[i+1])
			}
		}
		return ""
	}
	if level >= hclog.Warn && !noise(msg) || msg == "election won" || msg == "transferring leadership" || msg == "the raft configuration changed" || verbose {
		s.w.Note("%s: [%v] %s %v", s.name, level, msg, args)
	}
	switch msg {
	case "entering follower state": // raft passes itself as an argument
		for _, arg := range args {
			if r, ok := arg.(*raft.Raft); ok {
				l.process.rafts.Store(value("partition"), r)
			}
		}
	case "vote granted":
		s.w.Count("votes")
		b := ballot{s.recoveries.Load(), value("partition"), value("term"), value("from")}
		if other := s.w.ballots.record(b, s.name); other != s.name && !s.w.mayHaveForgottenVotes() {
			s.w.Fail("%s voted for %s and for %s in term %s of %s", b.voter, other, s.name, b.term, b.partition)
		}
	case "election won":
		s.w.Count("elections")
		s.w.unplanned.Add(1)
		s.w.noteElection(replica{s, value("partition")})
		b := ballot{s.recoveries.Load(), value("partition"), value("term"), ""}
		if other := s.w.ballots.record(b, s.name); other != s.name && !s.w.mayHaveForgottenVotes() {
			s.w.Fail("%s and %s lead term %s of %s", other, s.name, b.term, b.partition)
		}
	case "leadership was transferred":
		s.w.Count("leader moves (" + value("reason") + ")")
		if reason := value("reason"); reason == "locality" || reason == "latency" {
			s.w.unplanned.Add(-1)
		}
	case "compacting logs", "no logs to truncate", "copied to local snapshot":
		if interrupt := s.onSnapshot.Swap(nil); interrupt != nil {
			(*interrupt)(value("partition"))
		}
	}
}

// noise reports whether servers log a message continuously, either while others are down or because of the test's setup.
func noise(msg string) bool {
	prefixes := []string{"failed to ", "rejecting ", "Election timeout", "a request was refused", "the side directory is on the same device"}
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(msg, p) })
}

// ballot identifies one server's vote in an election. If voter is empty, it identifies the election's result. It includes
// the number of recoveries, because servers that a recovery abandoned hold elections of their own.
type ballot struct {
	recoveries             int64
	partition, term, voter string
}

type ballots struct{ candidates sync.Map }

// record returns the first candidate recorded for b.
func (bs *ballots) record(b ballot, candidate string) string {
	first, _ := bs.candidates.LoadOrStore(b, candidate)
	return fmt.Sprint(first)
}
