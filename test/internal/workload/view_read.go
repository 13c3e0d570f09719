// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	viewWait  = 20 * time.Second
	hostCheck = "host"
)

// read sends one query, which blocks if index is not 0, and is abandoned when watching is canceled.
func (r *viewRound) read(watching context.Context, to *target, by reader, index uint64) viewRead {
	e, got := r.e, viewRead{reader: by, ofKeys: r.ofKeys, after: index}
	before, local := e.eventsOf(to.Name), false
	got.op = e.sendWithin(viewWait+requestTimeout, "view, "+string(by.mode), to, func(ctx context.Context, c *api.Client) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(watching, cancel)()
		if by.mode == dnsMode {
			got.instances, err = r.lookUp(ctx, to)
			return err
		}
		if by.restricted {
			ctx = withToken(ctx, r.token.secret)
		}
		if by.mode == explainMode {
			got.instances, err = r.explain(ctx, c, by)
			return err
		}
		var header http.Header
		got.instances, header, err = r.get(ctx, to, by.mode, index)
		got.index, _ = strconv.ParseUint(header.Get("X-Consul-Index"), 10, 64) // an error has none
		fromView := header.Get("X-Consul-Query-Backend") == "streaming"
		local = fromView || (!to.Client && by.mode == staleMode)
		if fromView && r.ofKeys {
			e.cfg.Count("responses from views of keys")
		} else if fromView {
			e.cfg.Count("responses from views")
		}
		return err
	}, tokenNotFound)
	if local && before.starts == e.eventsOf(to.Name).starts {
		got.source = fmt.Sprint(to.Name, "/", before.starts)
	}
	slices.SortFunc(got.instances, func(a, b instance) int { return strings.Compare(a.address, b.address) })
	if got.err == nil {
		r.reads.add(got)
	}
	return got
}

func (r *viewRound) get(ctx context.Context, to *target, mode readMode, index uint64) (found []instance, _ http.Header, _ error) {
	query := url.Values{}
	if mode != defaultMode {
		query.Set(string(mode), "")
	}
	if index > 0 {
		query.Set("index", strconv.FormatUint(index, 10))
		query.Set("wait", viewWait.String())
	}
	if r.ofKeys {
		return r.list(ctx, to, query)
	}
	var entries []api.ServiceEntry
	header, err := to.call(ctx, http.MethodGet, "/v1/health/service/"+r.service+"?"+query.Encode(), nil, &entries)
	if err != nil {
		return nil, nil, err
	}
	for _, entry := range entries {
		in := instance{address: entry.Service.Address, id: entry.Service.ID, host: host(strings.TrimPrefix(entry.Node.Node, r.service+"-"))}
		critical := map[string]bool{}
		for _, c := range entry.Checks {
			critical[c.CheckID] = c.Status == api.HealthCritical
		}
		var hasOwn, hasHost bool
		in.critical, hasOwn = critical[in.id]
		in.hostCritical, hasHost = critical[hostCheck]
		if !hasOwn || !hasHost || len(entry.Checks) != 2 {
			r.e.fail("an instance has other checks than were registered", fmt.Sprintf("%+v at %s", entry, to.Name))
		}
		found = append(found, in)
	}
	return found, header, nil
}

// lookUp queries DNS over TCP, which returns all healthy instances. send allows every error of it, as there is no HTTP connection.
func (r *viewRound) lookUp(ctx context.Context, to *target) (found []instance, _ error) {
	dial := to.API.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	raw, err := dial(ctx, "tcp", to.DNS)
	if err != nil {
		return nil, err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := &dns.Conn{Conn: raw}
	if err := conn.WriteMsg(new(dns.Msg).SetQuestion(r.service+".service.consul.", dns.TypeA)); err != nil {
		return nil, err
	}
	reply, err := conn.ReadMsg()
	if err != nil {
		return nil, err
	}
	if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return nil, fmt.Errorf("the DNS response has the code %s", dns.RcodeToString[reply.Rcode])
	}
	for _, record := range reply.Answer {
		found = append(found, instance{address: dns.Field(record, 1)})
	}
	return found, nil
}
