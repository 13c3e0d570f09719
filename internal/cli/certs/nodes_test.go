// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TestCommandExitsWithoutResponse checks that both Read and Write report the standard error of a process that exits without a response.
//
// It fails if Write returns the pipe's error instead.
func TestCommandExitsWithoutResponse(t *testing.T) {
	c, err := dialCommand([]string{"/bin/sh", "-c", "echo no route >&2; exit 255"})
	if err != nil {
		t.Fatal(err)
	}
	read := make(chan error, 1)
	go func() {
		_, err := c.Read(make([]byte, 1))
		read <- err
	}()
	var wrote error
	for wrote == nil {
		_, wrote = c.Write([]byte("GET /v1/status HTTP/1.1\r\n"))
	}
	for who, err := range map[string]error{"Write": wrote, "Read": <-read} {
		if err == nil || !strings.Contains(err.Error(), "exited without a response: no route") {
			t.Errorf("%s: %v", who, err)
		}
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// A client node that reports itself as a server is not given the CA key.
func TestClientNodes(t *testing.T) {
	honest := &agentapi.Spec{Servers: []agentapi.Server{{Name: "a"}}, Clients: []agentapi.ClientNode{{Name: "web", Address: "10.0.1.1:8300"}}, TLS: &agentapi.TLS{}}
	otherHosts, server := *honest, *honest
	otherHosts.TLS = &agentapi.TLS{Hosts: []string{"10.0.0.1"}}
	server.Servers, server.Clients = []agentapi.Server{{Name: "a"}, {Name: "web"}}, nil
	a, web := agentapi.Status{Node: "a", Spec: honest}, agentapi.Status{Node: "web", Spec: &otherHosts}
	for _, all := range [][]agentapi.Status{{a, web}, {web, a}} {
		clients, err := clientNodes(all)
		if got := strings.Join(clients["web"].Hosts, " "); err != nil || got != "10.0.1.1 127.0.0.1 ::1 localhost web" {
			t.Errorf("hosts %s: %v", got, err)
		}
	}
	if _, err := clientNodes([]agentapi.Status{a, {Node: "web", Spec: &server}}); err == nil {
		t.Error("the conflict was accepted")
	}
}
