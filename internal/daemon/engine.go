// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/memlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/watcher"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/cpus"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

var engineCommand = command.Command{
	Synopsis:  "Run an engine from configuration files",
	Usage:     "-config-file FILE | -config-dir DIR [options]",
	BuildHelp: engineHelp,
	Define:    defineEngine(engineconfig.HoldfastDefaults),
}

func engineHelp() string {
	return `Runs one engine in the foreground until SIGINT or SIGTERM. The configuration is HCL or JSON. Later
files override earlier ones, and the files of a directory are read in name order. A Consul server's
configuration also works, and holdfast validate lists the keys that have no effect. A security
key that cannot be enforced prevents startup, unless the engine listens on loopback only.

  $ holdfast engine -config-file /etc/holdfast/engine.hcl
  $ holdfast engine -config-dir /etc/consul.d
  $ holdfast engine -server -node a -data-dir /data/1 -bootstrap-expect 1
  $ holdfast engine -dev

The flags of "consul agent" set the same keys as in Consul, and override files. Those that are not
listed below, such as -ui, are accepted without effect. Keys:

  node_name, node_id, cluster { name, id }, bind_addr, advertise_addr, client_addr, locality
  http_hosts = ["name" …]            allowed host names of the plain HTTP API
  unix_sockets                       for addresses of the form unix://PATH
  ports { server, http, https, dns, serf_lan }   -1 disables a listener
  service, services, check, checks, watches, enable_local_script_checks, enable_script_checks, pid_file
  server, bootstrap, bootstrap_expect,
  retry_join = ["host:port" …]       every server, or some of them with bootstrap_expect
  servers [{ name, address, voter }]  the same with names
  retry_join_wan, start_join_wan, serf_wan, advertise_addr_wan, ports { serf_wan }   for consul agent
  autopilot { cleanup_dead_servers, server_stabilization_time }
  stores [{ path, attrs, id }] or data_dir
  raft_logstore { backend = "wal"|"boltdb", disable_log_cache,
    verification { enabled, interval }, boltdb { no_freelist_sync }, wal { segment_size_mb } }
  convert_log = true                 see below
  wal_failover = "among-stores" | "path=P" | "disabled", each with any number of ",prev_path=Q"
  certs_dir, or ca_file, cert_file and key_file; verify_incoming_https
  acl { enabled, default_policy, down_policy, enable_key_list_policy, enable_token_persistence,
    tokens { initial_management, default, dns, agent, agent_recovery, config_file_service_registration } }
  tls { defaults, https, internal_rpc }, tls_cipher_suites, auto_encrypt { ca_key_file }
  auto_encrypt { tls, token_file }, advertise_reconnect_timeout                for client nodes
  http_config { block_endpoints, allow_write_http_from, use_cache }
  backup { destination = "file:///DIR"|"gs://BUCKET/PREFIX"|"s3://BUCKET/PREFIX", interval, retain_count,
    retain_age, credentials_file, recipients }   scheduled backups
  log_level, log_config_file
  leave_on_terminate, skip_leave_on_interrupt, leave_on_interrupt, rejoin_after_leave   see below
  encrypt                            the gossip key

These keys are also attributes of holdfast_cluster:

` + optionsHelp() + `

A secret can be read from a file or an environment variable: add _file or _env to the name of encrypt,
of a key in acl.tokens, or of the token of a service, check or watch.

An address may list several, separated by spaces. allow_plaintext = true allows listeners without
TLS on addresses other than loopback. enable_debug = true serves /debug/pprof/ even if ACLs are disabled.

An existing log keeps its backend, regardless of raft_logstore.backend. With -convert-log or
convert_log = true, the engine converts it before serving, which takes about a second. Restart one
server at a time this way, and wait until it has caught up.

SIGHUP and PUT /v1/agent/reload reload services, checks, watches, agent tokens, logging, backup,
certificates and the following keys. Other changes are logged and require a restart.

` + reloadableHelp() + `

SIGINT and SIGTERM stop the engine. By default, a server remains a member and a client node leaves
the cluster. leave_on_terminate changes that for SIGTERM, and skip_leave_on_interrupt for SIGINT. A
server that leaves becomes a non-voter if three other voters remain, and votes again when it returns.

` + logsHelp + "\n\n" + systemsHelp
}

// runEngine runs an engine with the configuration that load returns, and calls load again for every reload. owner
// may be nil.
func runEngine(ctx context.Context, env *command.Env, owner *ownerToken, load func() (*engineconfig.Config, error)) error {
	c, err := load()
	if _, refused := errors.AsType[*problem.Cause](err); refused {
		return command.ConfigError{Err: err}
	}
	if err != nil {
		return err
	}
	if err := checkSystem(runtime.GOOS, c); err != nil {
		return err
	}
	if env.Profile.Has(profile.ConsulMetrics) {
		telemetry.Process().FollowConsul()
	}
	listed := c
	c, err = chooseName(c)
	if err != nil {
		return err
	}
	onLogStall := newLogStallPolicy(env.Getenv)
	sinks, stalled, err := openLogs(env, c, onLogStall)
	if err != nil {
		return err
	}
	// From the first log line on, a signal causes a graceful shutdown, even while the stores are being opened.
	signals := make(chan os.Signal, 4) // signals beyond the buffer would only repeat earlier ones
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	log := sinks.Logger()
	for _, w := range c.Warnings {
		log.Warn(w)
	}
	for _, alert := range c.Alerts {
		log.Error(alert)
	}
	for _, p := range unenforcedKeys(c) {
		log.Error(p.What, "why", p.Why, "next", p.Next)
	}
	pacing, endPacing := context.WithCancel(ctx)
	defer endPacing()
	memory := memoryOf(c.Spec, memlimit.Detect(os.DirFS("/")))
	addSpareProcessors(env)
	cpus.StartMeter()
	go paceCollector(pacing, env, memory.Bytes)
	go releaseWhenIdle(pacing)

	p := process{
		env: env, owner: owner, load: load, sinks: sinks, stalled: stalled, onLogStall: onLogStall, memory: memory, signals: signals,
		unlocked: stayResident(pacing, log),
	}
	err = restartForRepairs(ctx, signals, log, func() { notifyReady(env, log) }, func(again bool) error {
		if again {
			switch next, err := p.loadAgain(); {
			case err == nil:
				listed = next
				if c, err = chooseName(next); err != nil {
					return err
				}
			case c.Client == nil:
				return err
			default: // nothing was wrong with the node itself
				log.Error("the configuration has become invalid: starting with the previous one", "error", err)
				c = cmp.Or(p.reloaded, c)
			}
		}
		if c.DefaultName && c.Node != listed.Node {
			log.Info("keeping the name that the data directory records", "name", c.Node, "default", listed.Node)
		}
		err := p.serve(ctx, c, listed)
		if errors.Is(err, errListed) {
			log.Warn("node_name is not used: the cluster knows this server by its place in retry_join", "name", listed.Node)
			return p.serve(ctx, listed, listed)
		}
		return err
	})
	if err != nil && (c.EnableSyslog || c.LogFile != "") { // a unit with such a log often discards standard error
		log.Error("the engine exits", "error", err)
	}
	return err
}

// A process holds the state that survives when an engine restarts in place, to repair itself or to follow a rebuilt cluster.
type process struct {
	env        *command.Env
	owner      *ownerToken
	load       func() (*engineconfig.Config, error)
	sinks      *logs.Logs
	stalled    <-chan error
	onLogStall *logStallPolicy
	memory     memlimit.Limit
	signals    chan os.Signal
	unlocked   []api.Problem
	// tokens has the agent tokens of a node that restarts to join another cluster. Some exist only in memory.
	tokens *node.ACLConfig
	// reloaded is the last valid configuration that was reloaded since the engine started, if any.
	reloaded *engineconfig.Config
}

// loadAgain reads the configuration for a restart, and applies its logging.
func (p *process) loadAgain() (*engineconfig.Config, error) {
	c, err := p.load()
	if err != nil {
		return nil, err
	}
	to, err := readLogs(c)
	if err != nil {
		return nil, err
	}
	p.sinks.Reload(to)
	p.sinks.Logger().SetLevel(hclog.LevelFromString(c.Log.Level))
	return c, nil
}

// serve starts the engine, and returns when it has stopped.
func (p *process) serve(ctx context.Context, c, listed *engineconfig.Config) error {
	env, sinks, log, memory, signals := p.env, p.sinks, p.sinks.Logger(), p.memory, p.signals
	certs, err := openCerts(c, log)
	if err != nil {
		return err
	}
	keepID(c)
	recordClientPort(c, log)
	cfg := nodeConfig(c, env.Version, log)
	cfg.Limits = limitsOf(c.EffectiveLimits(), memory.Bytes)
	if c.Client == nil {
		log.Info("memory limits", "memory_mib", memory.Bytes>>20, "source", string(memory.Source), "data_quota_mib", cfg.Limits.DataQuota>>20)
	}
	cfg.ConfigProblems, cfg.HostProblems = append(cfg.ConfigProblems, p.unlocked...), sinks.Problems
	var report atomic.Pointer[api.RunningConfig]
	report.Store(c.Running)
	cfg.RunningConfig = report.Load
	if p.owner != nil {
		cfg.OwnerToken, cfg.IsStatusKey = p.owner.is, p.owner.isStatusKey
	}
	cfg.ExpectACLs, cfg.NoACLs = c.Access.ExpectACLs, c.Access.NoACLs
	if cfg.MaxSyncDefault, err = maxSyncDefault(env); err != nil {
		return err
	}
	if certs != nil {
		cfg.Security = certs
		reportWeaknesses(&cfg, certs)
		watch, stop := context.WithCancel(ctx)
		defer stop()
		go certs.Watch(watch, pki.PollInterval) // not awaited, because it may block on a stalled disk
		allowEnrollment(c, &cfg, certs)
		followAuthorities(watch, c, &cfg, certs)
	}
	if c.TLS.Enrolls() {
		renewing, stop := context.WithCancel(ctx)
		defer stop()
		if err := enrollNode(renewing, c, &cfg); errors.Is(err, errStopped) {
			return nil
		} else if err != nil {
			return err
		}
	}
	httpsCerts, err := openHTTPSCerts(c, log)
	if err != nil {
		return err
	}
	if httpsCerts != nil {
		cfg.Listeners.TLS = httpsCerts.HTTPS()
		reportWeaknesses(&cfg, httpsCerts)
		cfg.Listeners.Certificate = func() *x509.Certificate { return httpsCerts.Current().Leaf }
		cfg.Listeners.Authority = func() *x509.Certificate { return httpsCerts.InUse()["ca"] }
		watch, stop := context.WithCancel(ctx)
		defer stop()
		go httpsCerts.Watch(watch, pki.PollInterval) // not awaited, like the node's
	}
	if cfg.Datacenters, err = datacenters(c.Datacenters); err != nil {
		return command.ConfigError{Err: err}
	}
	joinWAN(c, &cfg, certs)
	cfg.LocateServers = listed.Numbered() && !hasAgent(c) // such a list does not say which server is where
	pending, err := identify(ctx, c, &cfg, log)
	if err != nil {
		return cannotStart(err, hasAgent(c))
	}
	name := c.Node
	reloads := startReloader(func() nextConfig { return readNext(name, listed, p.load) })
	defer reloads.stop()
	cfg.Reload = reloads.request
	stop := make(chan struct{}, 1) // signaled when a client makes the node leave; never closed
	cfg.Stop = func() {
		select {
		case stop <- struct{}{}:
		default:
		}
	}
	pipes := newPipeListener()
	cfg.Listeners.InProcess = pipes
	if p.tokens != nil {
		cfg.Restrictions.ACL.Continue(p.tokens)
	}
	cfg.Restrictions.ACL.Start()
	stopExtending := extendStartTimeout(env, log)
	var started runningNode
	if pending {
		started, err = listen(ctx, c, listed, cfg)
	} else {
		started, err = startRepairing(ctx, c, cfg)
	}
	stopExtending()
	if errors.Is(err, errStopped) {
		return nil
	}
	if err != nil {
		return startFailed(c, err)
	}
	var waiting *node.Pending
	var found <-chan struct{} // nil unless the server is pending
	switch server := started.(type) {
	case *node.Node:
		p.onLogStall.server.Store(server)
	case *node.Pending:
		waiting, found = server, server.Found()
	}
	recordName(c, log)
	defer writePIDFile(c.PIDFile, log)()
	n := withWatches{started, watcher.NewSet(pipes.dial, log.Named("watch"))}
	defer n.watches.Close()
	stopNode := func() error {
		reloads.stop()
		return shutdown(n, signals)
	}
	if err := n.setWatches(c); err != nil {
		return errors.Join(err, stopNode())
	}
	notifyReady(env, log)
	if env.Profile.Has(profile.AnnouncesStart) {
		log.Info("Consul agent running!", "implementation", "holdfast")
	}
	takeOver := func(next nextConfig) error {
		if certs != nil {
			defer certs.Wake()
		}
		if httpsCerts != nil {
			defer httpsCerts.Wake()
		}
		defer func() { report.Store(c.Running) }()
		return reload(ctx, c, n, sinks, next)
	}
	p.reloaded = nil
	for {
		select {
		case <-found:
			server, err := enter(ctx, c, listed, waiting, log)
			if err != nil {
				return startFailed(c, err)
			}
			n.runningNode, found = server, nil
			p.onLogStall.server.Store(server)
			if p.reloaded != nil {
				reloadServer(server, p.reloaded, log) // it logs what it refuses
			}
		case r := <-reloads.ready:
			if found != nil && c.Finds == nil && r.next.err == nil && !slices.Equal(c.Servers, r.next.config.Servers) {
				r.next.err = errListWhilePending
			}
			if checkReload(c, r.next) == nil {
				p.reloaded = r.next.config
			}
			r.answer <- takeOver(r.next)
		case <-n.Done():
			reloads.stop()
			switch err := n.Wait(); {
			case errors.Is(err, vfs.ErrCorrupt):
				return restartAfter(err, c, n, signals)
			case errors.Is(err, node.ErrRebuilt):
				p.tokens = &cfg.Restrictions.ACL
				return cmp.Or[error](shutdown(n, signals), restartError{err})
			case err != nil:
				return &problem.Cause{What: "the engine failed", Why: err.Error(), Next: "See the log above. It is safe to restart the engine once the cause is fixed."}
			}
			return nil
		case sig := <-signals:
			if sig == syscall.SIGHUP {
				reloads.requestAsync()
				continue
			}
			log.Info("stopping", "signal", sig.String())
			if c.Leaves(sig == syscall.SIGINT) {
				if err := leave(ctx, n, log, signals); err != nil {
					return err
				}
			}
			return stopNode()
		case <-stop:
			log.Info("stopping", "because", "a client requested that this node leave")
			return stopNode()
		case err := <-p.stalled:
			// Shut down gracefully here too. After a plain exit, a thread blocked on the disk would keep the sockets
			// open.
			e := &problem.Cause{What: "the engine terminated itself", Why: err.Error(), Next: "Check the disk that holds the log file, or set HOLDFAST_LOG_MAX_SYNC_DURATION=0s to continue without it."}
			if err := stopNode(); err != nil {
				e.Why += "; " + err.Error()
			}
			return e
		case <-ctx.Done():
			return stopNode()
		}
	}
}

// runningNode is a started server or client node, or a server that is looking for its cluster.
type runningNode interface {
	Done() <-chan struct{}
	Wait() error
	Leave(ctx context.Context) error
	Shutdown(ctx context.Context) error
	ReloadTokens(node.ACLConfig)
	SetRates(node.Limits)
	SetDefinitions(context.Context, node.Definitions) error
}
