// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

var startCommand = command.Command{
	Synopsis: "Run an engine configured by CockroachDB-style flags",
	Usage:    "--store=path=PATH [--join=HOST:PORT,…] [options]",
	Help: `Runs one engine in the foreground, like holdfast engine, with CockroachDB's flags. Without --join,
it runs a single-server cluster.

--join lists every server, including this one, and must be the same on all of them. Servers are
named n1, n2 … in address order, unless you name them: --join=a=127.0.0.1:8300,b=127.0.0.2:8300.

  $ holdfast start --store=path=/data/1
  $ holdfast start --store=path=/data/1,attrs=ssd --listen-addr=127.0.0.1:8300 \
      --http-addr=127.0.0.1:8500 --join=127.0.0.1:8300,127.0.0.2:8300,127.0.0.3:8300
  $ holdfast start --store=path=/data/1 --wal-failover=path=/side --log-config-file=logs.yaml
  $ holdfast start --store=path=/data/1 --wal-failover=disabled,prev_path=/side
  $ holdfast start --store=path=/data/1,attrs=ssd --store=path=/data/2 --wal-failover=among-stores

Each store holds one partition: default on the first, then p2, p3 … If a log failed over to a
directory that is no longer in use, specify it as prev_path so that it is drained first. After
among-stores, no prev_path is needed.

--certs-dir, with ca.crt, node.crt and node.key (see holdfast cert), enables mutual TLS between
servers, and HTTPS at --https-addr for clients with a certificate. --listen-addr and --https-addr
may then be non-loopback addresses; plain HTTP stays on loopback. Replaced certificates are reloaded
on SIGHUP, or within 10 s.

  $ holdfast start --store=path=/data/1 --certs-dir=certs --listen-addr=10.0.0.1:8300 \
      --join=a=10.0.0.1:8300,b=10.0.0.2:8300,c=10.0.0.3:8300

Environment: HOLDFAST_WAL_FAILOVER is the default of --wal-failover.

` + logsHelp + "\n\n" + systemsHelp,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		s := &start{env: env}
		flags.Var(&s.stores, "store", "a `store`, path=P[,attrs=A:B]; may be repeated")
		flags.StringVar(&s.failover, "wal-failover", "", "`mode`: among-stores | path=P | disabled, each with any number of ,prev_path=Q")
		flags.Var(&s.join, "join", "the `servers`, as comma-separated host:port; may be repeated")
		flags.StringVar(&s.listen, "listen-addr", "", "`address` of the server RPC (default 127.0.0.1:8300)")
		flags.StringVar(&s.advertise, "advertise-addr", "", "`address` advertised to the other servers (default --listen-addr)")
		flags.StringVar(&s.http, "http-addr", "", "`address` of the plain HTTP API (default port 8500 on the address of --listen-addr if that is loopback, or else on 127.0.0.1)")
		flags.Var(&s.hosts, "http-host", "an allowed host `name` of the plain HTTP API, such as that of a proxy; may be repeated")
		flags.StringVar(&s.https, "https-addr", "", "`address` of the HTTP API over TLS (default port 8501 on the address of --listen-addr)")
		flags.StringVar(&s.cluster, "cluster-name", "", "`name` of the cluster (default holdfast)")
		flags.StringVar(&s.level, "log-level", "", "log `level`: trace, debug, info, warn or error")
		flags.StringVar(&s.cache, "cache", "", "ignored: all keys are in memory")
		flags.StringVar(&s.locality, "locality", "", "location of the server, as `region=R,zone=Z`; the status warns if losing one location would stop the cluster")
		flags.StringVar(&s.certs, "certs-dir", "", "`directory` of the certificates; enables TLS")
		flags.StringVar(&s.logs, "log-config-file", "", "logging configuration `file` (logs.yaml)")
		flags.BoolVar(&s.insecure, "insecure", false, "ignored: without --certs-dir, TLS is disabled and the engine listens on loopback only")
		return func(ctx context.Context, args []string) error {
			if err := command.NoArgs(args); err != nil {
				return err
			}
			if _, err := s.file(); err != nil {
				return err
			}
			return runEngine(ctx, env, nil, s.load)
		}
	},
}

type start struct {
	env                                          *command.Env
	stores, join, hosts                          command.Strings
	failover, listen, advertise, http, https     string
	cluster, level, cache, locality, certs, logs string
	insecure                                     bool
}

func (s *start) load() (*engineconfig.Config, error) {
	f, err := s.file()
	if err != nil {
		return nil, err
	}
	fillDefaults(f)
	c, err := complete(f)
	if err != nil {
		return nil, err
	}
	if s.cache != "" {
		c.Warnings = append(c.Warnings, "--cache has no effect: all keys are in memory")
	}
	if len(s.join) == 0 {
		c.Warnings = append(c.Warnings, "--join is not set: starting a single-server cluster")
	}
	return c, nil
}

// file turns the flags into the keys of a configuration.
func (s *start) file() (*engineconfig.File, error) {
	if s.insecure && s.certs != "" {
		return nil, command.Usage("--insecure and --certs-dir=%s are mutually exclusive: omit one", shell.Word(s.certs))
	}
	if len(s.stores) == 0 {
		return nil, command.Usage("--store is required, for example --store=path=/data/1")
	}
	failover, err := absoluteFailover(cmp.Or(s.failover, s.env.Getenv(engineconfig.FailoverVariable)))
	if err != nil {
		return nil, err
	}
	f := &engineconfig.File{
		Cluster:     engineconfig.Cluster{Name: s.cluster},
		HTTPHosts:   s.hosts,
		WALFailover: failover, Locality: s.locality,
		LogLevel: s.level, LogConfigFile: s.logs,
	}
	for _, v := range s.stores {
		st, err := engineconfig.ParseStore(v)
		if err != nil {
			return nil, err
		}
		if st.Path, err = filepath.Abs(st.Path); err != nil {
			return nil, err
		}
		f.Stores = append(f.Stores, st)
	}
	for _, j := range s.join {
		for entry := range strings.SplitSeq(j, ",") {
			if entry = strings.TrimSpace(entry); entry != "" {
				f.RetryJoin = append(f.RetryJoin, entry)
			}
		}
	}
	if f.BindAddr, f.Ports.Server, err = hostPort("listen-addr", s.listen); err != nil {
		return nil, err
	}
	if f.Addresses.HTTP, f.Ports.HTTP, err = hostPort("http-addr", s.http); err != nil {
		return nil, err
	}
	if f.Addresses.HTTPS, f.Ports.HTTPS, err = hostPort("https-addr", s.https); err != nil {
		return nil, err
	}
	if s.certs != "" {
		if f.CertsDir, err = filepath.Abs(s.certs); err != nil {
			return nil, err
		}
	}
	host, port, err := hostPort("advertise-addr", s.advertise)
	if err != nil {
		return nil, err
	}
	if port != 0 && port != cmp.Or(f.Ports.Server, 8300) {
		return nil, command.Usage("--advertise-addr=%s: its port must match that of --listen-addr", s.advertise)
	}
	f.AdvertiseAddr = host
	return f, nil
}

// absoluteFailover makes the paths in --wal-failover absolute, like those in --store.
func absoluteFailover(value string) (string, error) {
	f, side, err := engineconfig.ParseFailover(value)
	if err != nil {
		return "", err
	}
	if side != nil {
		if side.Path, err = filepath.Abs(side.Path); err != nil {
			return "", err
		}
	}
	for i := range f.PrevPaths {
		if f.PrevPaths[i], err = filepath.Abs(f.PrevPaths[i]); err != nil {
			return "", err
		}
	}
	return engineconfig.FailoverString(f, side), nil
}

// hostPort splits host[:port]. An omitted part is returned as its zero value.
func hostPort(name, value string) (host string, port int, err error) {
	if value == "" {
		return "", 0, nil
	}
	host, p, err := net.SplitHostPort(value)
	if err != nil { // no port
		return strings.Trim(value, "[]"), 0, nil //nolint:nilerr // without a port, the whole value is the host
	}
	if p == "" {
		return host, 0, nil
	}
	if port, err = strconv.Atoi(p); err != nil || port < 1 || port > 65535 {
		return "", 0, command.Usage("--%s=%s: %s", name, value, fmt.Sprintf("%q is not a port", p))
	}
	return host, port, nil
}
