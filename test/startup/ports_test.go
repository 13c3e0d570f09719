// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"encoding/json"
	"net"
	"net/http"
	"testing"
)

// consulPorts returns ports as in a file that Consul's servers and clients share.
func consulPorts(gossip, api string) map[string]any {
	return map[string]any{"server": json.Number(serverPort), "serf_lan": json.Number(gossip), "http": json.Number(api), "dns": -1}
}

// A client node needs only ports.serf_lan. The test fails if it listens on ports.server, or if a join tries only that port.
func TestClientNodeOnTheGossipPort(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	server := s.server(1, 1)
	server.ports = consulPorts("18301", httpPort)
	server.start()

	beside := s.machine(1, map[string]any{"node_name": "beside", "retry_join": []string{server.address + ":18301"}})
	beside.dir += "-client"
	beside.ports = consulPorts("18311", "18510")
	beside.launch()
	beside.await("the membership", func() error {
		return server.responds("GET /v1/agent/members", "", http.StatusOK, `"Name":"beside","Addr":"`+server.address+`","Port":18311`)
	})

	client := s.machine(2, map[string]any{"node_name": "client"})
	client.ports = consulPorts("18301", httpPort)
	client.start()
	client.eventually("PUT /v1/agent/join/"+server.address, "")
	server.eventually("GET /v1/health/node/client", `"Status":"passing"`)
	server.eventually("PUT /v1/agent/join/"+client.address, "")
	if conn, err := net.Dial("tcp", client.serverAddress()); err == nil {
		t.Error("the client node listens on ports.server", conn.Close())
	}

	second := s.machine(2, map[string]any{"node_name": "second"})
	second.dir += "-second"
	second.ports = consulPorts("18301", "18510")
	second.refused("choose another ports.serf_lan")
}
