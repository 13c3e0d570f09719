// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"fmt"
	"net"
	"strings"
	"syscall"

	"github.com/miekg/dns"
)

// ask returns a view of the response to "NAME TYPE", over UDP, or to "NAME TYPE tcp".
func (e *engine) ask(question string) view { return e.askAt(e.ip, question) }

func (e *engine) askAt(host, question string) view {
	words := append(strings.Fields(question), "udp")
	return func() string {
		conn, err := dns.Dial(words[2], e.expand(host+":$DNS"))
		if err != nil {
			return err.Error()
		}
		defer func() { _ = conn.Close() }()
		e.must(conn.SetDeadline(deadline()))
		if err := conn.WriteMsg(new(dns.Msg).SetQuestion(words[0], dns.StringToType[words[1]])); err != nil {
			return err.Error()
		}
		raw, err := conn.ReadMsgHeader(nil)
		var response dns.Msg
		if err != nil || response.Unpack(raw) != nil {
			return fmt.Sprint("no response: ", err)
		}
		return fmt.Sprint("compressed: ", len(raw) < response.Len(), "\n", &response)
	}
}

// recursor starts a DNS server that answers every question with a text.
func (l *lab) recursor(text string) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	l.must(err)
	l.Cleanup(func() { _ = conn.Close() })
	go func() {
		_ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			response := new(dns.Msg).SetReply(q)
			response.Answer = []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}, Txt: []string{text}}}
			_ = w.WriteMsg(response)
		}))
	}()
	return conn.LocalAddr().String()
}

func observeDNS(l *lab) {
	recursors := fmt.Sprintf(`recursors = [%q, %q] ports { dns = $DNS } `, l.recursor("first"), l.recursor("second"))
	e := l.newEngine().start(recursors + `node_name = "s" domain = "example" alt_domain = "other" node_meta { rack = "r1" }
		dns_config {
			node_ttl = "11s" service_ttl { web = "12s" } only_passing = true udp_answer_limit = 2 enable_truncate = true a_record_limit = 4
			disable_compression = true enable_additional_node_meta_txt = false recursor_strategy = "random"
			soa { refresh = 101 retry = 102 expire = 103 min_ttl = 104 }
		}`)
	elsewhere := l.newHost()
	hasty := l.newEngine().start(recursors + `server = false node_name = "c" retry_join = ["` + e.ip + `"]
		addresses { dns = "` + elsewhere + `" } dns_config { recursor_timeout = "1ns" }`)
	e.ready()
	for i := range 6 {
		e.await(e.put("/v1/agent/service/register", fmt.Sprintf(`{"Name": "web", "ID": "%d", "Address": "127.1.1.%[1]d"}`, i)), "^200")
	}
	e.await(e.put("/v1/agent/service/register", `{"Name": "db"}`), "^200")
	e.await(e.put("/v1/agent/service/register", `{"Name": "slow", "Check": {"TTL": "1h", "Status": "warning"}}`), "^200")

	e.shows("ports.dns domain dns_config.node_ttl", e.ask("s.node.example. A"), `\t11\tIN\tA\t$IP`)
	e.shows("alt_domain", e.ask("s.node.other. A"), `\tA\t$IP`)
	e.shows("dns_config.service_ttl", e.ask("web.service.example. A"), `\t12\tIN\tA\t`)
	e.shows("dns_config.udp_answer_limit", e.ask("web.service.example. A"), "ANSWER: 2,")
	e.shows("dns_config.enable_truncate", e.ask("web.service.example. A"), "flags:[a-z ]* tc")
	e.shows("dns_config.a_record_limit", e.ask("web.service.example. A tcp"), "ANSWER: 4,")
	e.shows("dns_config.disable_compression", e.ask("web.service.example. A tcp"), "^compressed: false.*127.1.1")
	e.shows("dns_config.only_passing", lacks(e.ask("slow.service.example. A"), "\tSOA\t", e.ip), "^true")
	e.await(e.ask("s.node.example. TXT"), "rack")
	e.shows("dns_config.enable_additional_node_meta_txt", lacks(e.ask("db.service.example. SRV"), e.ip, "rack"), "^true")
	e.shows("dns_config.soa.refresh dns_config.soa.retry dns_config.soa.expire dns_config.soa.min_ttl", e.ask("example. SOA"), " 101 102 103 104")
	e.shows("recursors", e.ask("name.invalid. TXT"), "first")
	e.shows("dns_config.recursor_strategy", e.ask("name.invalid. TXT"), "second")
	hasty.shows("addresses.dns dns_config.recursor_timeout", hasty.askAt(elsewhere, "name.invalid. TXT"), "SERVFAIL")
}

// observeViews stops the only server of two client nodes.
func observeViews(l *lab) {
	s := l.newEngine().start(`node_name = "s"`)
	client := `server = false retry_join = ["` + s.ip + `:$SERVER"] ports { dns = $DNS } performance { rpc_hold_timeout = "100ms" } `
	relaying := l.newEngine().start(client + `node_name = "r" dns_config { use_cache = false } http_config { use_cache = false }`)
	bounded := l.newEngine().start(client + `node_name = "b" dns_config { cache_max_age = "1ms" }`)
	const path = "/v1/health/service/consul?cached"
	for _, e := range []*engine{relaying, bounded} {
		e.await(e.get(path), `^200.*"Node":"s"`)
		e.await(e.ask("consul.service.consul. A"), s.ip)
	}
	relaying.shows("dns_config.use_cache http_config.use_cache", lacks(relaying.get("/_status/stores"), `"node":"r"`, `"views"`), "^true")
	bounded.await(func() string {
		bounded.get(path)()
		return bounded.get("/_status/stores")()
	}, `"views":\{"held":1,"bytes":\d`)
	s.stop(syscall.SIGKILL)
	bounded.await(bounded.get(path), `^200.*"Node":"s"`)
	bounded.shows("dns_config.cache_max_age", bounded.ask("consul.service.consul. A"), "SERVFAIL")
}
