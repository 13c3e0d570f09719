// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/publisher"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Client nodes relay requests of the HTTP API over the server port, where they have authenticated as nodes.

// WriteHeader carries the ID of a write, as ORIGIN-SEQ-FLOOR in hexadecimal.
const WriteHeader = "Holdfast-Write"

// OwnHeader marks a request that a node makes for itself, and not for a client. Clients cannot send it: package relay
// removes it.
const OwnHeader = "Holdfast-Own"

// LineageHeader has the lineage.ID of the default partition, as JSON, in every response to a client node.
const LineageHeader = "Holdfast-Lineage"

// EnforcementHeader has the acl.Enforcement in the response to a node's own request.
const EnforcementHeader = "Holdfast-Agent-Tokens"

// OwnValue formats the value of OwnHeader, which names the client that has asked the node for a write.
func OwnValue(requester kv.Author) string {
	if requester == (kv.Author{}) {
		return "1"
	}
	return url.Values{"accessor": {requester.Accessor}, "address": {requester.Address.String()}}.Encode()
}

// parseOwnValue reverses OwnValue. An invalid field is absent.
func parseOwnValue(text string) (requester kv.Author) {
	const maxAccessor = 36
	fields, _ := url.ParseQuery(text)
	requester.Address, _ = netip.ParseAddr(fields.Get("address"))
	if accessor := fields.Get("accessor"); len(accessor) <= maxAccessor {
		requester.Accessor = accessor
	}
	return requester
}

// WriteNumber formats the value of WriteHeader.
func WriteNumber(id kv.ID) string { return fmt.Sprintf("%x-%x-%x", id.Origin, id.Seq, id.Floor) }

// parseWriteNumber reverses WriteNumber. It returns the zero ID for invalid text.
func parseWriteNumber(text string) kv.ID {
	var id kv.ID
	if text == "" { // most requests are reads, and Sscanf is slow
		return id
	}
	if n, err := fmt.Sscanf(text, "%x-%x-%x", &id.Origin, &id.Seq, &id.Floor); n != 3 || err != nil || id.Floor > id.Seq {
		return kv.ID{}
	}
	return id
}

// A lineageText keeps the last value of LineageHeader. It is safe for concurrent use.
type lineageText struct {
	mu   sync.Mutex
	id   lineage.ID
	text string
}

func (l *lineageText) of(id lineage.ID) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text == "" || !slices.Equal(id.Founders, l.id.Founders) || !slices.Equal(id.Recoveries, l.id.Recoveries) {
		text, _ := json.Marshal(id) // strings only
		l.id, l.text = id, string(text)
	}
	return l.text
}

// ServeRelayed serves the HTTP API and views to client nodes. Their connections count against the same limit as those of
// clients. lineageOf returns the lineage of the default partition.
func (f *Frontend) ServeRelayed(cfg wiring.Config, views *publisher.Publisher, lineageOf func() lineage.ID, enforcement func() acl.Enforcement) {
	s := f.newHTTP(cfg, true)
	api := s.Handler
	s.ConnContext = peernet.ConnContext
	f.conns.Attach(s, true)
	telemetry.Process().ConsulCount("rpc.request", 0)
	var encoded lineageText
	relayed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(LineageHeader, encoded.of(lineageOf()))
		if viewproto.Requested(r) {
			f.serveViews(w, r, views)
			return
		}
		telemetry.Process().ConsulCount("rpc.request", 1)
		origin := &request.Origin{Node: peernet.Caller(r.Context()), Own: r.Header.Get(OwnHeader) != "", Write: parseWriteNumber(r.Header.Get(WriteHeader))}
		if origin.Own {
			w.Header().Set(EnforcementHeader, string(enforcement()))
		}
		if origin.Own && r.URL.Path == "/v1/catalog/deregister" { // the only write that a node makes for a client, who cannot be verified
			r = r.WithContext(contract.WithRequester(r.Context(), parseOwnValue(r.Header.Get(OwnHeader))))
		}
		api.ServeHTTP(w, request.From(relay.Accept(w, r), origin))
	})
	s.Handler = f.withStreams(s, relayed)
	ln := peernet.NewListener(f.mux.Addr())
	f.mux.Handle(peernet.Route{Kind: peernet.KindAPI}, f.opts.Node, func(conn net.Conn, from string) { go ln.Offer(conn, from) })
	f.serve(withFastPath(&f.opts, s), ln)
}
