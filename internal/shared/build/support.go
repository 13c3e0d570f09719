// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Support is what a holdfast binary can serve.
type Support struct {
	// Level is the newest format level that its engine reads.
	Level uint64
	// Revision identifies the supported features that do not depend on the format level.
	Revision Revision
}

// A Revision counts the changes that an older binary mishandles at any level: new fields of the node spec, and new
// protocols between agents or servers. It also counts the changes of an agent that a plan must predict. Add one with the
// first such change after a release. An engine option names it in its tags; plan.CheckBinary requires it for the rest.
type Revision int

// The revisions.
const (
	RevisionFirst     Revision = 1 // 0.1.0
	RevisionClients   Revision = 2 // 0.1.1: client nodes, backups, local SSDs
	RevisionLineage   Revision = 3 // 0.2.0: lineages, quarantines, engine options, client nodes without the CA key
	RevisionObservers Revision = 4 // 0.3.0: observer_keys
	RevisionTokens    Revision = 5 // 0.4.0: dns_token, check_update_interval, log_file, log_json, StatsD
	RevisionRates     Revision = 6 // 0.5.0: agents reload limits.request_limits; DogStatsD
	RevisionMove      Revision = 7 // 0.6.0: consul_agent

	currentRevision = RevisionMove
)

const declarationPrefix = "holdfast-supports:"

// declaration is found in the file of every binary that links Own. That works for any architecture, and does not depend
// on linker flags. It is a variable because the compiler may turn a short constant into instructions. Later versions may
// add fields before the semicolon.
var declaration = declarationPrefix + " level=" + levelDigits + " revision=" + revisionDigits + ";"

// The two digits of the latest level and revision. They must be constants, so that the file contains the declaration.
const (
	levelDigits    = string(rune('0'+formatlevel.Latest/10)) + string(rune('0'+formatlevel.Latest%10))
	revisionDigits = string(rune('0'+currentRevision/10)) + string(rune('0'+currentRevision%10))
)

// Own returns what this program supports.
func Own() Support {
	s, _ := declared([]byte(declaration))
	return s
}

// Releases from before the declaration. All of them may report the same version, or none.
var (
	Release010 = Support{Level: formatlevel.V1, Revision: RevisionFirst}
	Release011 = Support{Level: formatlevel.V5, Revision: RevisionClients}
	Release020 = Support{Level: formatlevel.V7, Revision: RevisionLineage}
)

// undeclared identifies those releases, newest first, by functions that each of them added. Go keeps the names of all
// functions even in a stripped binary. A development build is identified as the newest release whose functions it has.
var undeclared = []struct {
	support   Support
	functions []string
}{
	{Release020, []string{"engine/kv.LevelOfRow", "hostagent/agent.(*Agent).SetExternalCertificates"}},
	{Release011, []string{"engine/kv.OpOfRow", "hostagent/agent.ReplaceStore"}},
	{Release010, []string{"engine/kv.(*StateMachine).Apply", "hostagent/agent.Run"}},
}

const module = "github.com/holdfastdb/terraform-provider-holdfast/"

// ErrUnrecognized is returned by Inspect for any other file, such as a script or a compressed binary.
var ErrUnrecognized = errors.New("it is not an uncompressed holdfast binary")

// Inspect returns what the binary at path supports, without running it.
func Inspect(path string) (Support, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return Support{}, err
	}
	if s, ok := identify(content); ok {
		return s, nil
	}
	return Support{}, fmt.Errorf("%s: %w", path, ErrUnrecognized)
}

func identify(content []byte) (Support, bool) {
	if s, ok := declared(content); ok {
		return s, true
	}
	for _, release := range undeclared {
		matches := true
		for _, name := range release.functions {
			matches = matches && bytes.Contains(content, []byte(module+name+"\x00"))
		}
		if matches {
			return release.support, true
		}
	}
	return Support{}, false
}

func declared(content []byte) (s Support, found bool) {
	const longest = 64
	for {
		if _, content, found = bytes.Cut(content, []byte(declarationPrefix)); !found {
			return Support{}, false
		}
		fields := string(content[:min(len(content), longest)])
		if _, err := fmt.Sscanf(fields, " level=%d revision=%d", &s.Level, &s.Revision); err == nil {
			return s, true
		}
	}
}
