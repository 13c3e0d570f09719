// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package security

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	plantedKey   = "/v1/kv/planted"
	plantedValue = "the-planted-value"
	// requestTimeout exceeds the time for which both programs hold a request while there is no leader.
	requestTimeout = 30 * time.Second
)

// errUnclear marks a failure that is not evidence of a refusal.
var errUnclear = errors.New("the result is unclear")

// try makes an attempt once. It returns nil if that has succeeded.
func (s *site) try(a Attempt) error {
	node := s.agentOf(a.Party)
	switch a.Action {
	case Start:
		return node.Exited()
	case Join:
		return s.isMember(node)
	case Vote:
		return s.isVoter(node)
	case Receive:
		return hasPlantedValue(filepath.Join(node.dir, "data"))
	}
	caller := a.Party
	if a.Role != Caller {
		caller = s.application(node)
	}
	err := s.use(node, caller, a.Action)
	// A node that has joined answers its callers. Only one that is kept out may lack a leader.
	if failure, ok := errors.AsType[*statusError](err); ok && failure.code >= 500 && a.Role == Caller && s.works(node) {
		return fmt.Errorf("%w: %w", errUnclear, err)
	}
	return err
}

func (s *site) works(node *agent) bool {
	return node == s.first() || s.record.Outcomes[Attempt{node.Party, Write}].Allowed
}

// application returns a caller on a node's machine, which has a token if the node has one.
func (s *site) application(node *agent) Party {
	caller := Party{Role: Caller, Flaw: Proper, Route: Route{HTTPS: s.cell.As(node.Party).Has(HTTPOff)}}
	if node.Flaw == NoToken {
		caller.Flaw = NoToken
	}
	return caller
}

// use reads or writes a key at a node.
func (s *site) use(node *agent, caller Party, action Action) error {
	token := memberToken
	if caller.Flaw == NoToken {
		token = ""
	}
	if action == Write {
		_, err := s.call(node, caller, token, "PUT /v1/kv/written", node.Name+" "+caller.String())
		return err
	}
	read := func(query string) error {
		value, err := s.call(node, caller, token, "GET "+plantedKey+query, "")
		if err == nil && string(value) != plantedValue {
			return fmt.Errorf("the response is %q", value)
		}
		return err
	}
	stale := make(chan error, 1)
	go func() { stale <- read("?raw&stale") }()
	errs := []error{read("?raw"), <-stale}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errs[0]
}

func (s *site) isMember(node *agent) error {
	type member struct{ Name string }
	var members []member
	if err := s.manage("GET /v1/agent/members", "", &members); err != nil {
		return fmt.Errorf("%w: %w", errUnclear, err)
	}
	if !slices.Contains(members, member{node.Name}) {
		return errors.New("it is not a member")
	}
	return nil
}

func (s *site) isVoter(node *agent) error {
	type server struct {
		Address string
		Voter   bool
	}
	var raft struct{ Servers []server }
	if err := s.manage("GET /v1/operator/raft/configuration", "", &raft); err != nil {
		return fmt.Errorf("%w: %w", errUnclear, err)
	}
	if !slices.Contains(raft.Servers, server{node.Address + ":8300", true}) {
		return errors.New("it is not a voter")
	}
	return nil
}

// hasPlantedValue searches the files of a data directory.
func hasPlantedValue(dir string) error {
	const head = 4 << 20 // the logs are short, and the rest of their files is preallocated
	result := errors.New("its data directory lacks the value")
	// A running node may delete files, or have created none.
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil //nolint:nilerr // see above
		}
		file, err := os.Open(path)
		if err != nil {
			return nil //nolint:nilerr // see above
		}
		defer file.Close()
		if data, _ := io.ReadAll(io.LimitReader(file, head)); bytes.Contains(data, []byte(plantedValue)) {
			result = nil
		}
		return nil
	})
	return result
}

// manage sends an operator's request to the first server, and decodes the response unless into is nil.
func (s *site) manage(request, body string, into any) error {
	text, err := s.call(s.first(), s.application(s.first()), managementToken, request, body)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// A statusError is a response other than 200.
type statusError struct {
	code int
	body []byte
}

func (e *statusError) Error() string {
	return fmt.Sprintf("status %d: %.300s", e.code, bytes.TrimSpace(e.body))
}

// call sends a request such as "GET /v1/kv/k" to a node, on a connection of its own.
func (s *site) call(node *agent, caller Party, token, request, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), requestTimeout)
	defer cancel()
	from, address := node.host, "127.0.0.1"
	if caller.Route.Remote {
		from, address = s.network.Hosts[len(s.network.Hosts)-1], node.Address
	}
	url := "http://" + address + ":8500"
	if caller.Route.HTTPS {
		url = "https://" + address + ":8501"
	}
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token != "" && !s.cell.Has(ACLOff) {
		r.Header.Set("X-Consul-Token", token)
	}
	if caller.Flaw == ForeignHost {
		r.Host = "consul.example.com"
	}
	transport := &http.Transport{DialContext: from.DialContext, DisableKeepAlives: true}
	transport.TLSClientConfig = cmp.Or(s.callers[caller.Flaw], s.callers[Proper])
	var text []byte
	response, err := transport.RoundTrip(r)
	if err == nil {
		defer response.Body.Close()
		text, err = io.ReadAll(response.Body)
	}
	switch {
	case isRefusal(err):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errUnclear, err)
	case response.StatusCode != http.StatusOK:
		return nil, &statusError{response.StatusCode, text}
	}
	return text, nil
}

// isRefusal recognizes a closed port and a TLS alert. Other failures of a connection also happen on a busy machine.
func isRefusal(err error) bool {
	failure, ok := errors.AsType[*net.OpError](err)
	return ok && (failure.Op == "remote error" || errors.Is(err, syscall.ECONNREFUSED))
}
