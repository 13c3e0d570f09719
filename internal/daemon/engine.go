// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/logs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/memlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/watcher"
)

// shutdownTimeout limits the engine's graceful shutdown. The host agent waits longer than this before it kills the
// engine.
const shutdownTimeout = 8 * time.Second

var engineCommand = command.Command{
	Synopsis: "Run an engine from configuration files",
	Usage:    "-config-file FILE | -config-dir DIR [options]",
	Help: `Runs one engine in the foreground until SIGINT or SIGTERM. The configuration is HCL or JSON. Later
files override earlier ones, and the files of a directory are read in name order. A Consul server's
configuration also works, and holdfast validate lists the keys that have no effect. A security
key that cannot be enforced prevents startup, unless the engine listens on loopback only.

  $ holdfast engine -config-file /etc/holdfast/engine.hcl
  $ holdfast engine -config-dir /etc/consul.d
  $ holdfast engine -server -node a -data-dir /data/1 -bootstrap-expect 1
  $ holdfast engine -dev

The flags of "consul agent" set the same keys as in Consul, and override files. Those that are not
listed below, such as -ui and -log-file, are accepted without effect. Keys:

  node_name, cluster { name, id }, datacenter, bind_addr, advertise_addr, client_addr,
  http_hosts = ["name" …]            allowed host names of the plain HTTP API
  addresses { http, https, dns }     several separated by spaces; unix://PATH with unix_sockets
  ports { server, http, https, dns, serf_lan }   -1 disables a listener
  allow_plaintext = true             allow listeners without TLS on addresses other than loopback
  service, services, check, checks, watches, node_meta, enable_local_script_checks, pid_file
  server, bootstrap, bootstrap_expect,
  retry_join = ["host:port" …]       every server, or some of them with bootstrap_expect
  servers [{ name, address, voter }]  the same with names
  stores [{ path, attrs }] or data_dir
  raft_logstore { backend = "wal"|"boltdb", disable_log_cache,
    verification { enabled, interval }, boltdb { no_freelist_sync }, wal { segment_size_mb } }
  convert_log = true                 see below
  wal_failover = "among-stores" | "path=P" | "disabled", each with any number of ",prev_path=Q"
  certs_dir, or ca_file, cert_file and key_file; verify_incoming, verify_incoming_https
  acl { enabled, default_policy, down_policy, tokens { initial_management, default, dns, agent_recovery } }
  auto_encrypt { tls, token_file, allow_tls, cert_ttl }, advertise_reconnect_timeout
  http_config { block_endpoints, allow_write_http_from }
  enable_debug = true                serve /debug/pprof/ even if ACLs are disabled
  backup { destination = "file:///DIR"|"gs://BUCKET/PREFIX"|"s3://BUCKET/PREFIX", interval, retain_count,
    retain_age, credentials_file, recipients }   scheduled backups
  log_level, log_config_file
  raft_snapshot_threshold, raft_snapshot_interval, raft_trailing_logs
  performance { raft_multiplier, rpc_hold_timeout, http_fast_path }
  limits { memory, data_quota, http_max_conns, http_max_conns_per_client, http_body_timeout,
    filter_max_cost, server_checks,
    request_limits { mode, read_rate, write_rate, client_read_rate, client_write_rate } }
  load_balancer { health_port, address }
  leader_placement { mode = "auto"|"off", preferred_locality }, locality
  session_ttl_min, default_query_time, max_query_time
  leave_on_terminate, skip_leave_on_interrupt = false, rejoin_after_leave      see below
  encrypt, retry_interval, reconnect_timeout                                   gossip options

An existing log keeps its backend, regardless of raft_logstore.backend. With -convert-log or
convert_log = true, the engine converts it before serving, which takes about a second. Restart one
server at a time this way, and wait until it has caught up.

SIGHUP and PUT /v1/agent/reload reload services, checks, watches, node_meta, agent tokens, logging,
backup, leader_placement and certificates; other changes are logged and require a restart.

SIGINT and SIGTERM stop the engine, which remains a member. It leaves the cluster on SIGINT with
skip_leave_on_interrupt = false, and on SIGTERM with leave_on_terminate = true. It then becomes a
non-voter if three other voters remain, and votes again when it returns.

` + logsHelp,
	Define: defineEngine(config.HoldfastDefaults),
}

// runEngine runs an engine with the configuration that load returns, and calls load again for every reload. owner
// reports whether a secret is the machine's owner token, and may be nil.
func runEngine(ctx context.Context, env *command.Env, owner func(secret string) bool, load func() (*config.Config, error)) error {
	c, err := load()
	if err == nil {
		err = checkSpelling(c)
	}
	if _, refused := errors.AsType[*agentapi.Error](err); refused {
		return command.ConfigError{Err: err}
	}
	if err != nil {
		return err
	}
	listed := c
	c = chooseName(c)
	onLogStall := newLogStallPolicy(env.Getenv)
	sinks, stalled, err := openLogs(env, c, onLogStall)
	if err != nil {
		return err
	}
	log := sinks.Logger()
	for _, w := range c.Warnings {
		log.Warn(w)
	}
	for _, alert := range c.Alerts {
		log.Error(alert)
	}
	for _, err := range c.Invalid {
		log.Error("skipping an invalid definition", "error", err)
	}
	for _, p := range unenforcedKeys(c) {
		log.Error(p.What, "why", p.Why, "next", p.Next)
	}
	pacing, endPacing := context.WithCancel(ctx)
	defer endPacing()
	memory := memoryOf(c.Spec, memlimit.Detect(os.DirFS("/")))
	go paceCollector(pacing, env, memory.Bytes)
	// From here on, a signal causes a graceful shutdown, even while the stores are being opened.
	signals := make(chan os.Signal, 4) // signals beyond the buffer would only repeat earlier ones
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)

	p := process{
		env: env, owner: owner, load: load, sinks: sinks, stalled: stalled, onLogStall: onLogStall, memory: memory, signals: signals,
		unlocked: stayResident(pacing, log),
	}
	return restartForRepairs(ctx, signals, log, func() { notifyReady(env, log) }, func(again bool) error {
		if again {
			if listed, err = p.loadAgain(); err != nil {
				return err
			}
			c = chooseName(listed)
		}
		return p.serve(ctx, c, listed)
	})
}

// A process holds the state that survives when an engine restarts in place to repair itself.
type process struct {
	env        *command.Env
	owner      func(secret string) bool
	load       func() (*config.Config, error)
	sinks      *logs.Logs
	stalled    <-chan error
	onLogStall *logStallPolicy
	memory     memlimit.Limit
	signals    chan os.Signal
	unlocked   []api.Problem
}

// loadAgain reads the configuration for a restart, and applies its logging.
func (p *process) loadAgain() (*config.Config, error) {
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
func (p *process) serve(ctx context.Context, c, listed *config.Config) error {
	env, sinks, log, memory, signals := p.env, p.sinks, p.sinks.Logger(), p.memory, p.signals
	certs, err := openCerts(c, log)
	if err != nil {
		return err
	}
	keepID(c)
	cfg := nodeConfig(c, env.Version, log)
	if cfg.Limits = limitsOf(c.Limits, memory.Bytes); c.Client == nil {
		log.Info("memory limits", "memory_mib", memory.Bytes>>20, "source", string(memory.Source), "data_quota_mib", cfg.Limits.DataQuota>>20)
	}
	cfg.ConfigProblems, cfg.HostProblems = append(cfg.ConfigProblems, p.unlocked...), sinks.Problems
	var report atomic.Pointer[api.RunningConfig]
	report.Store(c.Running)
	cfg.OwnerToken, cfg.RunningConfig = p.owner, report.Load
	if cfg.MaxSyncDefault, err = maxSyncDefault(env); err != nil {
		return err
	}
	if certs != nil {
		cfg.Security = certs
		watch, stop := context.WithCancel(ctx)
		defer stop()
		go certs.Watch(watch, pki.PollInterval) // not awaited, because it may block on a stalled disk
		allowEnrollment(c, &cfg, certs)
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
	if cfg.Datacenters, err = datacenters(c.Datacenters); err != nil {
		return command.ConfigError{Err: err}
	}
	if c.Finds != nil {
		if c.Finds.Expect != 1 {
			notifyReady(env, log) // waiting for the other servers may take longer than systemd allows for a start
		}
		if err = findServers(ctx, c, listed, &cfg, signals, log); errors.Is(err, errListed) {
			c = listed
			useListName(c, &cfg, log)
		}
	}
	if c.Finds == nil {
		err = identifyListed(ctx, c, &cfg, signals, func() { notifyReady(env, log) }, log)
	}
	if errors.Is(err, errStopped) {
		return nil
	} else if err != nil {
		return cannotStart(err)
	}
	name := c.Node
	reloads := startReloader(func() nextConfig { return readNext(name, p.load) })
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
	stopExtending := extendStartTimeout(env, log)
	started, err := startNode(ctx, c, cfg)
	stopExtending()
	if err != nil {
		return startFailed(c, err)
	}
	if server, ok := started.(*node.Node); ok {
		p.onLogStall.server.Store(server)
	}
	recordSpelling(c, log)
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
	takeOver := func(next nextConfig) error {
		if certs != nil {
			defer certs.Wake()
		}
		defer func() { report.Store(c.Running) }()
		return reload(ctx, c, n, sinks, next)
	}
	for {
		select {
		case r := <-reloads.ready:
			r.answer <- takeOver(r.next)
		case <-n.Done():
			reloads.stop()
			if err := n.Wait(); errors.Is(err, vfs.ErrCorrupt) {
				return restartAfter(err, c, n, signals)
			} else if err != nil {
				return &agentapi.Error{What: "the engine failed", Why: err.Error(), Next: "See the log above. It is safe to restart the engine once the cause is fixed."}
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
			e := &agentapi.Error{What: "the engine terminated itself", Why: err.Error(), Next: "Check the disk that holds the log file, or set HOLDFAST_LOG_MAX_SYNC_DURATION=0s to continue without it."}
			if err := stopNode(); err != nil {
				e.Why += "; " + err.Error()
			}
			return e
		case <-ctx.Done():
			return stopNode()
		}
	}
}

// runningNode is a started server or client node.
type runningNode interface {
	Done() <-chan struct{}
	Wait() error
	Leave(ctx context.Context) error
	Shutdown(ctx context.Context) error
	ReloadTokens(httpapi.ACLConfig)
	SetDefinitions(context.Context, node.Definitions) error
}

// defaultServerPort is used for a server address without a port.
const defaultServerPort = 8300

func startNode(ctx context.Context, c *config.Config, cfg node.Config) (runningNode, error) {
	if c.Client == nil {
		return node.Start(ctx, cfg)
	}
	cfg.Gossip.AwaitJoin = len(c.Client.Join) == 0
	if cfg.AdvertiseAddress = c.Client.Advertise; cfg.Gossip.Lookup == nil {
		cfg.Gossip.Lookup = lookup(c.Client.Join, defaultServerPort, cfg.Logger)
	}
	if cfg.Security != nil {
		cfg.ClusterID = "" // the certificates authenticate the cluster, and its servers supply the ID
	}
	return node.StartClient(cfg, c.Client.Dir)
}

// shutdown stops the engine gracefully. It returns early with an error after a timeout, or on a second SIGINT or
// SIGTERM.
func shutdown(n runningNode, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	done := make(chan error, 1) // buffered, so that the goroutine can exit after an early return
	go func() { done <- n.Shutdown(ctx) }()
	for {
		select {
		case err := <-done:
			if err != nil {
				return fmt.Errorf("the engine did not stop cleanly: %w", err)
			}
			return nil
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return fmt.Errorf("terminated by a second signal (%v) before the engine had stopped", sig)
			}
		case <-time.After(shutdownTimeout + time.Second):
			return fmt.Errorf("the engine did not stop within %v: a disk may be stalled", shutdownTimeout)
		}
	}
}

// reload applies the settings that can change at run time, and logs those that require a restart. The returned error is
// also logged.
func reload(ctx context.Context, c *config.Config, n withWatches, sinks *logs.Logs, read nextConfig) error {
	log, next, err := sinks.Logger(), read.config, read.err
	if err == nil {
		err = cmp.Or(c.CheckRenumbering(next), checkNewSpelling(c, next))
	}
	if err != nil {
		log.Error("reload: the configuration is invalid; nothing was changed", "error", err)
		return err
	}
	sinks.Reload(read.sinks) // reopens every file
	log.SetLevel(hclog.LevelFromString(next.Log.Level))
	var refused []error
	if server, ok := n.runningNode.(*node.Node); ok && next.Client == nil {
		refused = reloadServer(server, next, log)
	}
	refused = append(refused, reloadLocal(ctx, c, next, n, log))
	if (c.Client == nil) != (next.Client == nil) {
		log.Warn("reload: switching between server and client mode requires a restart")
	}
	c.Log, c.LogConfigFile, c.ServerRules, c.Backup = next.Log, next.LogConfigFile, next.ServerRules, next.Backup
	c.LeaderPlacement = next.LeaderPlacement
	if c.Client != nil && next.Client != nil {
		c.Client.Stay = next.Client.Stay
	}
	log.Info("reloaded", "log_level", c.Log.Level)
	var names []string
	for _, ch := range agentapi.RestartRequired(c.Spec, next.Spec) {
		names = append(names, fmt.Sprintf("%s %q → %q", ch.Attribute, ch.From, ch.To))
	}
	if !reflect.DeepEqual(c.TLS, next.TLS) {
		names = append(names, "tls")
	}
	if c.Datacenter != next.Datacenter {
		names = append(names, fmt.Sprintf("datacenter %q → %q", c.Datacenter, next.Datacenter))
	}
	if c.Running != nil {
		c.Running = c.RunningAfterReload(next)
		names = nil
		for _, ch := range agentapi.Compare(c.Running.Values, next.Running.Values, c.Node) {
			names = append(names, fmt.Sprintf("%s %q → %q", ch.Attribute, ch.From, ch.To))
		}
	}
	if c.Access.Tokens.InitialManagement != next.Access.Tokens.InitialManagement { // the running configuration omits this secret
		names = append(names, "acl.tokens.initial_management")
	}
	if len(names) > 0 {
		log.Warn("reload: these settings require a restart", "changes", strings.Join(names, ", "))
	}
	return errors.Join(refused...)
}

// reloadServer applies the settings that only servers have. It returns an error for each one that was refused.
func reloadServer(n *node.Node, next *config.Config, log hclog.Logger) (refused []error) {
	if next.Finds != nil {
		log.Debug("reload: the servers are discovered, not listed")
	} else if err := n.SetServers(serversOf(next)); err != nil {
		log.Error("reload: the server list is unchanged", "error", err)
		refused = append(refused, fmt.Errorf("the server list is unchanged: %w", err))
	}
	if err := n.SetLeaderPlacement(next.LeaderPlacement); err != nil {
		log.Error("reload: leader placement is unchanged", "error", err)
		refused = append(refused, fmt.Errorf("leader placement is unchanged: %w", err))
	}
	if err := n.SetBackup(backupOf(next)); err != nil {
		log.Error("reload: the backup settings are unchanged", "error", err)
		refused = append(refused, fmt.Errorf("the backup settings are unchanged: %w", err))
	}
	return refused
}

// leaveTimeout is how long a node may take to leave, as in Consul.
const leaveTimeout = 15 * time.Second

// leave removes the node from its cluster before shutdown. A second SIGINT or SIGTERM abandons the wait.
func leave(ctx context.Context, n runningNode, log hclog.Logger, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	done := make(chan error, 1) // buffered, so that the goroutine can exit after an early return
	go func() { done <- n.Leave(ctx) }()
	for {
		select {
		case err := <-done:
			if err != nil {
				log.Warn("this node did not leave completely: it will rejoin in its current role", "because", err)
			}
			return nil
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return fmt.Errorf("terminated by a second signal (%v) before the node had left", sig)
			}
		}
	}
}

// keepID replaces a cluster ID that was derived from the servers' addresses with the ID recorded in the stores. The two
// differ if a server has changed its address since the stores were created.
func keepID(c *config.Config) {
	if !c.DerivedID {
		return
	}
	for _, s := range c.Stores {
		id, err := store.Read(s.Path)
		if err != nil || id.Cluster != c.Cluster.Name || id.Node != c.Node {
			continue // node.Start reports the problem
		}
		if c.NodeID == config.NodeID(c.Cluster.ID, c.Node) {
			c.NodeID = config.NodeID(id.ClusterID, c.Node)
		}
		c.Cluster.ID = id.ClusterID
		return
	}
}

// initStores initializes each empty store that has no configured ID, and creates the side disk's directory. Stores with
// an ID are skipped: the agent assigns IDs, and under an agent an empty directory means that the disk is not mounted.
func initStores(c *config.Config, log hclog.Logger) error {
	if c.SideDisk != nil && len(c.StoreIDs) == 0 {
		if err := os.MkdirAll(c.SideDisk.Path, 0o700); err != nil {
			return err
		}
	}
	for _, s := range c.Stores {
		if c.StoreIDs[s.Path] != "" {
			continue
		}
		_, err := store.Read(s.Path)
		if !errors.Is(err, store.ErrNoIdentity) {
			continue // node.Start validates an existing store
		}
		id := store.Identity{Cluster: c.Cluster.Name, ClusterID: c.Cluster.ID, Node: c.Node, NodeID: c.NodeID, StoreID: uuid.NewString()}
		if err := store.Create(s.Path, id); err != nil {
			return err
		}
		log.Info("created a store", "path", s.Path, "id", id.StoreID)
	}
	return nil
}

// maxSyncVariable sets the default of storage.max_sync_duration. It is CockroachDB's environment variable with
// Holdfast's prefix.
const maxSyncVariable = "HOLDFAST_ENGINE_MAX_SYNC_DURATION_DEFAULT"

func maxSyncDefault(env *command.Env) (time.Duration, error) {
	v := env.Getenv(maxSyncVariable)
	if v == "" {
		return 0, nil
	}
	d, err := kv.ParseSetting(kv.SettingMaxSyncDuration, v)
	if err != nil {
		return 0, &agentapi.Error{What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: %v", maxSyncVariable, v, err),
			Next: "Set it to a duration such as 40s, or unset it.", Field: maxSyncVariable}
	}
	return d, nil
}

func nodeConfig(c *config.Config, version string, log hclog.Logger) node.Config {
	n := node.Config{
		Cluster: c.Cluster.Name, ClusterID: c.Cluster.ID, Node: c.Node, NodeID: c.NodeID, Datacenter: c.Datacenter,
		BindAddress: c.BindAddress, ServerPort: c.Ports.Server, HTTPPort: c.Ports.HTTP,
		HTTPAddress: c.HTTPAddress, HTTPHosts: c.HTTPHosts, AdvertiseAddress: c.ServerAddress(),
		RaftLogStore: c.RaftLogStore,
		Failover:     node.Failover{Mode: c.WALFailover.Mode, PrevPaths: c.WALFailover.PrevPaths},
		ConvertLog:   c.ConvertLog,
		Backup:       backupOf(c),
		ConfigHash:   c.Hash(), Version: version, Logger: log,
	}
	n.Timing.SnapshotThreshold, n.Timing.SnapshotInterval, n.Timing.TrailingLogs = c.Snapshots.Threshold, c.Snapshots.Interval, c.Snapshots.Trailing
	n.RetryWindow, n.Times = c.Times.Hold, httpapi.Times{SessionTTLMin: c.Times.SessionTTLMin, Wait: c.Times.Wait, MaxWait: c.Times.MaxWait}
	n.Restrictions, n.ConfigProblems = restrictionsOf(c), unenforcedKeys(c)
	n.TTLChecksOnly = c.Limits.ServerChecks == "ttl"
	n.LeaderPlacement, n.Options = c.LeaderPlacement, c.Options
	n.LoadBalancer = node.LoadBalancer{Address: c.LoadBalancer.Address, HealthPort: c.LoadBalancer.HealthPort}
	n.DisableHTTPFastPath = c.DisableHTTPFastPath
	n.Locality, n.DNSAddress, n.Domain = c.Locality, c.DNSAddress, c.Domain
	n.DNS = dnsOptions(c)
	n.Listeners, n.Timing.SettleFor = listenersOf(c), c.Times.Stabilization
	n.Timing.KeepDeadServers, n.ServersByNodeID = c.Times.KeepDeadServers, c.Defaults != config.HoldfastDefaults
	n.Timing.ElectSoleVoter = c.Defaults != config.HoldfastDefaults // Consul's test harness waits only 2 s for the API
	n.Definitions, n.ScriptChecks = definitionsOf(c), scriptChecksOf(c)
	n.Gossip = &node.Gossip{
		Key: c.Gossip.Key, JoinEvery: c.Gossip.JoinEvery, ReconnectTimeout: c.Gossip.ReconnectTimeout, RejoinAfterLeave: c.ServerRules.RejoinAfterLeave,
		AdvertiseReconnectTimeout: c.Gossip.AdvertiseReconnectTimeout,
	}
	if c.Times.Raft > 1 { // the election and lease timeouts are derived from it
		n.Timing.HeartbeatTimeout = time.Duration(c.Times.Raft) * time.Second
	}
	if c.TLS != nil {
		n.HTTPSAddress = c.TLS.HTTPSAddress
	}
	if c.SideDisk != nil && c.WALFailover.Mode == node.FailoverSideDisk {
		n.Failover.Path = c.SideDisk.Path
	}
	for _, s := range c.Stores {
		n.Stores = append(n.Stores, node.Store{Path: s.Path, ID: c.StoreIDs[s.Path], Attrs: s.Attrs})
	}
	n.Servers = serversOf(c)
	return n
}

func backupOf(c *config.Config) options.Backup {
	if c.Backup == nil {
		return options.Backup{}
	}
	return *c.Backup
}

func serversOf(c *config.Config) (all []node.Server) {
	for _, s := range c.Servers {
		all = append(all, node.Server{Name: s.Name, Address: s.Address, Voter: s.Voter})
	}
	return all
}

// cannotStart wraps a startup error with the remedy for its cause.
func cannotStart(err error) error {
	e := &agentapi.Error{What: "the engine cannot start", Why: err.Error(), Next: "Fix the cause and restart the engine; no data was lost."}
	addr := "the address"
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
		addr = op.Addr.String()
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		_, port, _ := net.SplitHostPort(addr)
		e.Next = fmt.Sprintf("Another process is listening on %s: find it with `ss -ltnp 'sport = :%s'` and stop it, or change ports or bind_addr.", addr, port)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		e.Next = addr + " is not an address of this machine: change bind_addr or addresses."
	case errors.Is(err, syscall.EACCES):
		e.Next = "Grant this user permission to use it, or use another path or port."
	case errors.Is(err, store.ErrLocked):
		e.Next = "Stop the engine that has the store open; two engines on one store would corrupt it."
	case errors.Is(err, node.ErrOrder):
		e.Next = "Specify all stores of the node, in their original order. A server that loses its log could lose acknowledged writes."
	case errors.Is(err, store.ErrForeign):
		e.Next = "Specify an empty directory, or this node's own. Nothing was changed."
	case errors.Is(err, failover.ErrFull):
		e.Next = "Free up space on that disk. No data was lost."
	case errors.Is(err, failover.ErrHung):
		e.Next = "Check that disk. No data was lost: restart the engine when the disk responds."
	case errors.Is(err, failover.ErrSideUnknown), errors.Is(err, failover.ErrSideMissing):
		e.Next = "Follow the instructions in the message: acknowledged writes may exist only on the side disk."
	case errors.Is(err, node.ErrLogDamaged), errors.Is(err, failover.ErrDamaged), errors.Is(err, store.ErrCorrupt):
		e.Next = "The other servers have the data. Reset this server: set replace_store to its store in the cluster's configuration and apply, or run holdfast operator reset-server here. If there is no other server, restore a snapshot into a new cluster."
	case errors.Is(err, store.ErrNoIdentity):
		e.Next = "Mount the disk of the store. If it is lost, apply the cluster again: the store is recreated, and the server joins as a new member."
	}
	return e
}
