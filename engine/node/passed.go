// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Nodes that are no servers pass on what their clients ask (client.go): requests of the HTTP API, over connections of the port
// between servers. Whoever made one has proved which node it is.

// writeHeader has the number of a write, ORIGIN-SEQ-FLOOR in hexadecimal digits.
const writeHeader = "Holdfast-Write"

// ownHeader marks what a node asks for itself, and not for a client. Clients cannot send it: package relay takes it out.
const ownHeader = "Holdfast-Own"

func writeNumber(id kv.ID) string { return fmt.Sprintf("%x-%x-%x", id.Origin, id.Seq, id.Floor) }

// parseWriteNumber gives the zero ID for what is none.
func parseWriteNumber(text string) kv.ID {
	var id kv.ID
	if n, err := fmt.Sscanf(text, "%x-%x-%x", &id.Origin, &id.Seq, &id.Floor); n != 3 || err != nil || id.Floor > id.Seq {
		return kv.ID{}
	}
	return id
}

// acceptPassed has the mux hand over connections for requests that were passed on.
func (n *Node) acceptPassed() net.Listener {
	l := peernet.NewListener(n.mux.Addr())
	n.mux.Handle(peernet.Route{Kind: peernet.KindAPI, Partition: ""}, n.cfg.Node, func(conn net.Conn, from string) { go l.Offer(conn, from) })
	return l
}

// newPassedHTTP answers them: what the API answers, for a client of another node.
func (n *Node) newPassedHTTP() *http.Server {
	s := n.newHTTP(true)
	api := s.Handler
	s.ConnState = nil // nobody's client is turned away here
	s.ConnContext = peernet.ConnContext
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		from := peernet.Caller(req.Context())
		id, _ := json.Marshal(n.partitions[0].members.Lineage()) // strings only
		w.Header().Set(lineageHeader, string(id))
		api.ServeHTTP(w, httpapi.From(relay.Accept(w, req), &httpapi.Origin{Node: from, Own: req.Header.Get(ownHeader) != "", Write: parseWriteNumber(req.Header.Get(writeHeader))}))
	})
	return s
}
