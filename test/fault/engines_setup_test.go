// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// engineOptions can change between two starts of a node.
type engineOptions struct {
	binary     string // empty for the current code
	boltdb     bool
	multiplier int
}

// reconfigure changes the options for the next start.
func (e *engine) reconfigure(change func(*engineOptions)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.mu.options)
}

func (es *engines) backupDir() string { return filepath.Join(es.dir, "backups") }

func (es *engines) certsDir(name string) pki.Dir {
	return pki.Dir(filepath.Join(es.dir, name+"-certs"))
}

// storeDir puts a second store on the side disk, so that each store fails over to the other.
func (e *engine) storeDir(partition string) string {
	if partition == e.in.partitions[0] {
		return filepath.Join(e.data, "store")
	}
	return filepath.Join(e.side, "store")
}

func (e *engine) raftDir(partition string) string {
	return filepath.Join(e.storeDir(partition), "raft", partition)
}

const snapshotThreshold = 200

// writeConfig writes the configuration. Segments and snapshot thresholds are small, so that there are many of both.
func (e *engine) writeConfig(o engineOptions) error {
	f := config.File{
		NodeName: e.name, Cluster: config.Cluster{Name: "fault", ID: clusterID}, BindAddr: e.host, CertsDir: string(e.in.certsDir(e.name)),
		Performance: config.Performance{RaftMultiplier: o.multiplier},
	}
	for _, s := range e.in.servers() {
		f.Servers = append(f.Servers, config.Server{Name: s.name, Address: net.JoinHostPort(s.host, "8300")})
	}
	if e == e.in.client() {
		f.Server, f.DataDir = new(false), e.data
		f.Addresses.DNS, f.Ports.DNS = e.dnsHost(), dnsPort
	} else {
		for _, partition := range e.in.partitions {
			f.Stores = append(f.Stores, config.Store{Path: e.storeDir(partition)})
		}
		f.WALFailover, f.ConvertLog, f.LeaveOnInterrupt = "path="+e.side, true, true
		if len(f.Stores) > 1 {
			f.WALFailover = "among-stores"
		}
		f.RaftLogStore = config.RaftLogStore{WAL: config.WAL{SegmentSizeMB: 8}, Verification: config.Verification{Enabled: true, Interval: "10s"}}
		if o.boltdb {
			f.RaftLogStore.Backend = "boltdb"
		}
		f.Limits.Memory = "512MiB" // so that a careless client reaches the limits
		f.RaftSnapshotThreshold, f.RaftSnapshotInterval, f.RaftTrailingLogs = snapshotThreshold, "5s", 300
		if e.in.cell != nil {
			f.RaftLogStore.WAL.SegmentSizeMB = 1
			f.RaftTrailingLogs = snapshotThreshold / 4
		}
		f.Backup = &options.Backup{Destination: "file://" + e.in.backupDir(), Interval: "1m", RetainCount: 3}
	}
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return os.WriteFile(e.config, b, 0o600)
}

// issueCertificates creates a CA and certificates for the nodes and the workload.
func (es *engines) issueCertificates() error {
	ca, err := pki.NewCA(clusterID, time.Now(), pki.CALifetime)
	if err != nil {
		return err
	}
	issue := func(role pki.Role, name string, hosts ...string) error {
		key, err := pki.NewKey()
		if err != nil {
			return err
		}
		cert, err := ca.Sign(key.Public(), pki.Identity{Cluster: clusterID, Role: role, Name: name}, hosts, time.Now(), 365*24*time.Hour)
		if err != nil {
			return err
		}
		if role == pki.Client {
			es.tls = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}}
			es.tls.RootCAs.AddCert(ca.Cert)
			return nil
		}
		dir := es.certsDir(name)
		return errors.Join(dir.Make(), pki.WriteCerts(dir.CA(), ca.Cert), pki.WriteKey(dir.Node().Key, key), pki.WriteCerts(dir.Node().Cert, cert))
	}
	for _, e := range es.all {
		err = errors.Join(err, issue(pki.Node, e.name, e.host))
	}
	return errors.Join(err, issue(pki.Client, "workload"))
}

// dnsHost is the loopback address on which the client node serves DNS.
func (e *engine) dnsHost() string {
	if e.namespace != nil {
		return "127.0.0.1"
	}
	return e.host
}

// endpoint is how an application on the node's own machine reaches it.
func (e *engine) endpoint() api.Config {
	cfg := api.Config{Addresses: []string{"https://" + net.JoinHostPort(e.host, "8501")}, TLS: e.in.tls.Clone()}
	if e.namespace != nil {
		cfg.DialContext = e.namespace.DialContext
	}
	return cfg
}

func (e *engine) connect() (err error) {
	cfg := e.endpoint()
	if e.anonymous, err = api.New(cfg); err != nil {
		return err
	}
	cfg.Header = http.Header{"X-Consul-Token": {managementToken}}
	e.api, err = api.New(cfg)
	return err
}

// setUp waits for the new cluster and enables default-deny ACLs.
func (es *engines) setUp() {
	es.awaitWrites("")
	if es.released == "" {
		es.raiseLevel()
	}
	es.set("acl.enabled", "true")
	es.await("ACLs are bootstrapped", processWriteTime, func(ctx context.Context) error {
		_, err := es.all[0].anonymous.BootstrapACLs(ctx, managementToken)
		return err
	})
	es.set("acl.default_policy", "deny")
	for _, e := range es.all {
		es.await(e.name+" denies by default", processWriteTime, func(ctx context.Context) error {
			_, _, err := e.anonymous.Get(ctx, historyKey, api.Read{Consistency: api.Stale})
			if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status == http.StatusForbidden {
				return nil
			}
			return errors.Join(errors.New("an anonymous read is not denied"), err)
		})
	}
}

func (es *engines) set(name, value string) {
	es.await(name+" is "+value, processConvergeTime, func(ctx context.Context) error {
		return es.all[0].api.SetSettings(ctx, map[string]*string{name: &value})
	})
}

// hasOldLevel reports whether an upgrade will raise the format level. Not every release adds one.
func (es *engines) hasOldLevel() (old bool) {
	es.awaitPartitions("the format level is known", processWriteTime, func(ctx context.Context, partition string) error {
		level, err := es.all[0].api.Level(ctx, partition)
		old = old || (err == nil && level.Level < kv.LatestLevel())
		return err
	})
	return old
}

// raiseLevel raises the format level to the latest, and has the servers compare their state often.
func (es *engines) raiseLevel() {
	es.awaitPartitions("the format level is current", processConvergeTime, func(ctx context.Context, partition string) error {
		if err := es.all[0].api.RaiseLevel(ctx, partition); err != nil {
			return err
		}
		level, err := es.all[0].api.Level(ctx, partition)
		if err == nil && level.Level != kv.LatestLevel() {
			err = fmt.Errorf("%+v", level)
		}
		return err
	})
	es.set("consistency.hash_interval", "2s")
}
